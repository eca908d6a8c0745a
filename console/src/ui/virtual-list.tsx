/** Long lists, of which only the visible rows are in the document. */

import {
  elementScroll,
  observeElementOffset,
  observeElementRect,
  Virtualizer,
} from "@tanstack/virtual-core";
import type { ComponentChildren } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";

/** `.line` in the style sheet has the same height. */
const ROW_PIXELS = 32;

export function useVirtualRows(count: number) {
  const scroller = useRef<HTMLDivElement>(null);
  const [, setVersion] = useState(0);
  const options = {
    count,
    getScrollElement: () => scroller.current,
    estimateSize: () => ROW_PIXELS,
    overscan: 8,
    initialRect: { width: 0, height: innerHeight },
    observeElementRect,
    observeElementOffset,
    scrollToFn: elementScroll,
    onChange: () => setVersion((version) => version + 1),
  };
  const [rows] = useState(() => new Virtualizer<HTMLDivElement, Element>(options));
  rows.setOptions(options);
  useLayoutEffect(() => rows._didMount(), []);
  useLayoutEffect(() => rows._willUpdate());
  return { scroller, rows };
}

/** A list that is only read. */
export function VirtualList<T>(props: {
  label: string;
  items: T[];
  children: (item: T) => ComponentChildren;
}) {
  const { scroller, rows } = useVirtualRows(props.items.length);
  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll it
    <div class="lines" ref={scroller} tabIndex={0}>
      <ul aria-label={props.label} style={{ height: `${rows.getTotalSize()}px` }}>
        {rows.getVirtualItems().map(({ index, start }) => (
          <li
            key={index}
            class="line"
            aria-posinset={index + 1}
            aria-setsize={props.items.length}
            style={{ top: `${start}px` }}
          >
            {props.children(props.items[index] as T)}
          </li>
        ))}
      </ul>
    </div>
  );
}
