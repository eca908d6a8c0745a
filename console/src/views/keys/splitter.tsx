/** The line between the tree and the rest, which sets the tree's width. */

import { signal } from "@preact/signals";
import { t } from "../../messages";

const STORED = "etch-tree-width";
const [WIDTH_MIN, WIDTH_USUAL, WIDTH_MAX] = [160, 260, 720];
const STEP_PIXELS = 20;

const bounded = (width: number) => Math.round(Math.max(WIDTH_MIN, Math.min(WIDTH_MAX, width)));

/** In pixels; the browser remembers it. */
export const treeWidth = signal(bounded(Number(localStorage.getItem(STORED)) || WIDTH_USUAL));

function resize(width: number): void {
  treeWidth.value = bounded(width);
  localStorage.setItem(STORED, String(treeWidth.value));
}

export function Splitter() {
  const onPointerMove = (event: PointerEvent) => {
    const line = event.currentTarget as HTMLElement;
    const left = line.parentElement?.getBoundingClientRect().left ?? 0;
    if (line.hasPointerCapture(event.pointerId))
      resize(event.clientX - left - line.offsetWidth / 2);
  };
  const onKeyDown = (event: KeyboardEvent) => {
    const width = {
      ArrowLeft: treeWidth.value - STEP_PIXELS,
      ArrowRight: treeWidth.value + STEP_PIXELS,
      Home: WIDTH_MIN,
      End: WIDTH_MAX,
    }[event.key];
    if (width === undefined) return;
    event.preventDefault();
    resize(width);
  };
  return (
    // biome-ignore lint/a11y/useSemanticElements: an hr takes no input
    <div
      class="splitter"
      role="separator"
      aria-orientation="vertical"
      aria-label={t("treeWidth")}
      aria-valuenow={treeWidth.value}
      aria-valuemin={WIDTH_MIN}
      aria-valuemax={WIDTH_MAX}
      tabIndex={0}
      onPointerDown={(event) => event.currentTarget.setPointerCapture(event.pointerId)}
      onPointerMove={onPointerMove}
      onDblClick={() => resize(WIDTH_USUAL)}
      onKeyDown={onKeyDown}
    />
  );
}
