/** Modal dialogs. The browser keeps the focus inside, and closes them with Escape. */

import type { ComponentChildren } from "preact";
import { useId, useLayoutEffect, useRef, useState } from "preact/hooks";
import { type MessageName, t } from "../messages";
import { reloadViews } from "../server/session";
import { useAction } from "./hooks";
import { Busy, Problem } from "./status";

export function Dialog(props: { title: string; onClose: () => void; children: ComponentChildren }) {
  const dialog = useRef<HTMLDialogElement>(null);
  const id = useId();
  useLayoutEffect(() => {
    const opener = document.activeElement;
    dialog.current?.showModal();
    return () => queueMicrotask(() => opener instanceof HTMLElement && opener.focus());
  }, []);
  return (
    <dialog ref={dialog} aria-labelledby={id} onClose={props.onClose}>
      <h2 id={id}>{props.title}</h2>
      {props.children}
    </dialog>
  );
}

export interface FormProps {
  title: string;
  /** The text of the button; the title by default. */
  confirm?: string;
  busy?: MessageName;
  isDangerous?: boolean;
  onSubmit: (field: (name: string) => string, signal: AbortSignal) => Promise<unknown>;
  children?: ComponentChildren;
}

/** A dialog that closes when its action has succeeded, and otherwise keeps what was typed. */
export function FormDialog(props: FormProps & { onClose: () => void }) {
  const action = useAction();
  const submit = (event: SubmitEvent) => {
    event.preventDefault();
    const data = new FormData(event.target as HTMLFormElement);
    action.run(async (signal) => {
      await props.onSubmit((name) => String(data.get(name) ?? ""), signal);
      props.onClose();
      reloadViews();
    });
  };
  return (
    <Dialog title={props.title} onClose={props.onClose}>
      <form class="stack" onSubmit={submit}>
        {props.children}
        <Problem error={action.error} />
        <div class="row end">
          {action.isRunning && <Busy text={t(props.busy ?? "working")} />}
          <button type="button" onClick={props.onClose}>
            {t("cancel")}
          </button>
          <button type="submit" class={props.isDangerous ? "danger" : "primary"}>
            {props.confirm ?? props.title}
          </button>
        </div>
      </form>
    </Dialog>
  );
}

/** A button that opens a form. */
export function FormButton(props: FormProps) {
  const [isOpen, setOpen] = useState(false);
  return (
    <>
      <button type="button" onClick={() => setOpen(true)}>
        {props.title}
      </button>
      {isOpen && <FormDialog {...props} onClose={() => setOpen(false)} />}
    </>
  );
}
