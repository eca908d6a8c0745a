/** Buttons. A view has at most one of the kind `primary`. */

import { Copy, type IconNode } from "lucide";
import type { JSX } from "preact";
import { t } from "../messages";
import { Icon } from "./icon";
import { notify } from "./toasts";

export interface ButtonLook {
  label: string;
  icon?: IconNode;
  /** `danger` is for the last click before a loss; `quiet` has no frame. */
  kind?: "primary" | "danger" | "quiet";
  /** Shows only the icon, with the label as its name and tooltip. */
  hidesLabel?: boolean;
}

type ButtonProps = ButtonLook & JSX.IntrinsicElements["button"];

/**
 * A button with a text ignores the second click of a double click. That click would confirm whatever
 * the first has brought under the pointer, such as a conflict or the next Undo.
 */
export function Button({ label, icon, kind, hidesLabel, onClick, ...rest }: ButtonProps) {
  return (
    <button
      type="button"
      class={[kind, hidesLabel && "square"].filter(Boolean).join(" ") || undefined}
      aria-label={hidesLabel ? label : undefined}
      title={hidesLabel ? label : undefined}
      onClick={(event) =>
        event.detail > 1 && !hidesLabel ? event.preventDefault() : onClick?.(event)
      }
      {...rest}
    >
      {icon && <Icon of={icon} />}
      {!hidesLabel && label}
    </button>
  );
}

/** Puts a text on the clipboard, and says so. Must be called during a click or a key press. */
export function copy(text: string): void {
  const fill = (event: ClipboardEvent) => {
    event.clipboardData?.setData("text/plain", text);
    event.preventDefault();
    event.stopPropagation();
  };
  // `navigator.clipboard` is missing from a page that comes from another machine without TLS.
  addEventListener("copy", fill, true);
  const isCopied = document.execCommand("copy");
  removeEventListener("copy", fill, true);
  notify(t(isCopied ? "copiedToClipboard" : "notCopied"));
}

export function CopyButton({ label, text }: { label: string; text: string }) {
  return <Button label={label} icon={Copy} kind="quiet" hidesLabel onClick={() => copy(text)} />;
}
