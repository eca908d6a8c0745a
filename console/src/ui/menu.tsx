/** A button with a list of further actions. */

import { Ellipsis, type IconNode } from "lucide";
import { useId, useRef, useState } from "preact/hooks";
import { Button, type ButtonLook } from "./button";
import { Icon } from "./icon";

export interface MenuItem {
  label: string;
  icon?: IconNode;
  onSelect: () => void;
  /** Such items come last, below a line. */
  isDangerous?: boolean;
  /** For an item that is one of several choices. */
  isChosen?: boolean;
}

const MARGIN_PIXELS = 8;

/** Puts an open popover below its button, or above it, and inside the window. */
function placeAt(button: Element, popover: HTMLElement): void {
  const [at, size] = [button.getBoundingClientRect(), popover.getBoundingClientRect()];
  const fitsBelow = at.bottom + size.height + MARGIN_PIXELS < innerHeight;
  const top = fitsBelow ? at.bottom + 4 : at.top - size.height - 4;
  popover.style.top = `${Math.max(MARGIN_PIXELS, top)}px`;
  popover.style.left = `${Math.max(MARGIN_PIXELS, at.right - size.width)}px`;
}

/** Without an icon of its own, it is a button with three dots. Without items, it is nothing. */
export function Menu({ items, ...look }: ButtonLook & { items: MenuItem[] }) {
  const id = useId();
  const list = useRef<HTMLDivElement>(null);
  const [isOpen, setOpen] = useState(false);
  const buttons = () => [...(list.current?.querySelectorAll("button") ?? [])];
  const onClick = (event: MouseEvent) => {
    event.preventDefault();
    if (!list.current?.togglePopover()) return;
    placeAt(event.currentTarget as Element, list.current);
    buttons()[0]?.focus();
  };
  const onKeyDown = (event: KeyboardEvent) => {
    const at = buttons().indexOf(event.target as HTMLButtonElement);
    const next = { ArrowDown: at + 1, ArrowUp: at - 1, Home: 0, End: -1 }[event.key];
    if (event.key === "Tab") list.current?.hidePopover();
    if (next === undefined) return;
    event.preventDefault();
    buttons()
      .at(next % items.length)
      ?.focus();
  };
  const line = ({ label, icon, onSelect, isDangerous, isChosen }: MenuItem) => (
    <button
      key={label}
      type="button"
      {...(isChosen === undefined
        ? { role: "menuitem" }
        : { role: "menuitemradio", "aria-checked": isChosen })}
      class={isDangerous ? "dangerous" : undefined}
      tabIndex={-1}
      onClick={() => {
        list.current?.hidePopover();
        onSelect();
      }}
    >
      {icon && <Icon of={icon} />}
      {label}
    </button>
  );
  if (items.length === 0) return null;
  const [safe, dangerous] = [false, true].map((kind) =>
    items.filter((item) => Boolean(item.isDangerous) === kind).map(line),
  );
  return (
    <>
      <Button
        icon={Ellipsis}
        hidesLabel={!look.icon}
        {...look}
        aria-haspopup="menu"
        aria-expanded={isOpen}
        popovertarget={id}
        onClick={onClick}
      />
      <div
        id={id}
        ref={list}
        class="popover menu"
        popover="auto"
        role="menu"
        aria-label={look.label}
        onKeyDown={onKeyDown}
        onToggle={(event) => setOpen(event.newState === "open")}
      >
        {safe}
        {Boolean(safe?.length && dangerous?.length) && <hr />}
        {dangerous}
      </div>
    </>
  );
}
