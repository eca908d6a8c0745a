/** Puts CodeMirror into the page. */

import { useLayoutEffect, useRef } from "preact/hooks";
import { unusualEnds } from "../model/line-ends";
import { useLoad } from "../ui/hooks";
import { Await } from "../ui/status";
import type { Mounted, Side } from "./codemirror";

/** One text; or with `left`, the differences between two. */
export function Editor({
  left,
  takesFocus,
  ...side
}: Side & {
  left?: Pick<Side, "label" | "text">;
  /** Asked after each rendering in which the editor is ready. */
  takesFocus?: () => boolean;
}) {
  const hadFocus = useRef(false);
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
    );
    mounted.current = editor;
    if (hadFocus.current) editor.focus();
    return () => {
      hadFocus.current = document.activeElement === host.current;
      editor.destroy();
    };
  }, [library.value, side.format, side.label, !side.onChange, left?.text]);
  useLayoutEffect(() => mounted.current?.show(side.text), [side.text]);
  useLayoutEffect(() => {
    if (mounted.current && takesFocus?.()) mounted.current.focus();
  });
  return (
    <>
      <Await loaded={library} busy="loadingEditor">
        {() => null}
      </Await>
      {left && (
        <div class="sides" aria-hidden="true">
          {[left, side].map(({ label, text }) => (
            <span key={label}>{[label, unusualEnds(text)].filter(Boolean).join(" · ")}</span>
          ))}
        </div>
      )}
      <div class="editor" ref={host} />
    </>
  );
}
