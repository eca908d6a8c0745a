/** Puts CodeMirror into the page. */

import { useLayoutEffect, useRef } from "preact/hooks";
import { t } from "../messages";
import { useLoad } from "../ui/hooks";
import { Await } from "../ui/status";
import type { Mounted, Side } from "./codemirror";

/** One text; or with `left`, the differences between two. */
export function Editor({ left, ...side }: Side & { left?: Pick<Side, "label" | "text"> }) {
  const library = useLoad(() => import("./codemirror"), []);
  const host = useRef<HTMLDivElement>(null);
  const mounted = useRef<Mounted | null>(null);
  const onChange = useRef(side.onChange);
  onChange.current = side.onChange;
  useLayoutEffect(() => {
    if (!library.value || !host.current) return;
    const right = {
      ...side,
      onChange: side.onChange && ((text: string) => onChange.current?.(text)),
    };
    const editor = library.value.mount(
      host.current,
      right,
      left && { ...left, format: side.format },
      t("takeTheirs"),
    );
    mounted.current = editor;
    return () => editor.destroy();
  }, [library.value, side.format, side.label, !side.onChange, left?.text]);
  useLayoutEffect(() => mounted.current?.show(side.text), [side.text]);
  return (
    <>
      <Await loaded={library} busy="loadingEditor">
        {() => null}
      </Await>
      {left && (
        <div class="sides" aria-hidden="true">
          <span>{left.label}</span>
          <span>{side.label}</span>
        </div>
      )}
      <div class="editor" ref={host} />
    </>
  );
}
