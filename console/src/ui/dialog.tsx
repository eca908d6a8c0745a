/** Modal dialogs. The browser keeps the focus inside, and closes them with Escape. */

import type { ComponentChildren } from "preact";
import { useId, useLayoutEffect, useRef, useState } from "preact/hooks";
import { type MessageName, t } from "../messages";
import { reloadViews } from "../server/session";
import { Button, type ButtonLook } from "./button";
import { useAction } from "./hooks";
import { useLastingFailure } from "./lasting-failure";
import { Busy, Problem } from "./status";

export interface DialogLook {
  title: string;
  /** The name of what the dialog acts on; it follows the title. */
  subject?: string;
  isWide?: boolean;
}

export function Dialog(
  props: DialogLook & {
    /** Called for Escape. The dialog stays open as long as it is rendered. */
    onClose: () => void;
    children: ComponentChildren;
  },
) {
  const dialog = useRef<HTMLDialogElement>(null);
  const id = useId();
  useLayoutEffect(() => {
    const opener = document.activeElement;
    dialog.current?.showModal();
    const first = document.activeElement;
    if (first instanceof HTMLInputElement && first.type === "text")
      first.setSelectionRange(first.value.length, first.value.length);
    // Whatever has asked for the focus meanwhile keeps it.
    return () =>
      queueMicrotask(() => {
        if (opener instanceof HTMLElement && document.activeElement === document.body)
          opener.focus();
      });
  }, []);
  const onCancel = (event: Event) => {
    // A file input sends the same event when its picker is closed.
    if (event.target !== dialog.current) return;
    event.preventDefault();
    props.onClose();
  };
  // The browser does not let a page refuse Escape twice in a row.
  const onClosed = () => dialog.current?.isConnected && dialog.current.showModal();
  return (
    <dialog
      ref={dialog}
      class={props.isWide ? "wide" : undefined}
      aria-labelledby={id}
      onCancel={onCancel}
      onClose={onClosed}
    >
      <h2 id={id}>
        {props.title} {props.subject && <span class="subject">{props.subject}</span>}
      </h2>
      {props.children}
    </dialog>
  );
}

export interface FormProps extends DialogLook {
  /** The text of the button; the title by default. */
  confirm?: string;
  busy?: MessageName;
  isDangerous?: boolean;
  onSubmit: (field: (name: string) => string, signal: AbortSignal) => Promise<unknown>;
  /** Shows what the form would do with the values that it has now. */
  preview?: (field: (name: string) => string) => ComponentChildren;
  children?: ComponentChildren;
}

const fieldsOf = (data: FormData) => (name: string) => String(data.get(name) ?? "");

/** A dialog that closes when its action has succeeded, and otherwise keeps what was typed. */
export function FormDialog(props: FormProps & { onClose: () => void }) {
  const action = useAction();
  const failure = useLastingFailure([props.title, props.subject].join(" ").trim());
  const submit = (event: SubmitEvent) => {
    event.preventDefault();
    const data = new FormData(event.target as HTMLFormElement);
    action.run(async (signal) => {
      await failure.track(props.onSubmit(fieldsOf(data), signal), signal);
      props.onClose();
      reloadViews();
    });
  };

  const form = useRef<HTMLFormElement>(null);
  const [typed, setTyped] = useState<FormData>();
  const read = () => props.preview && form.current && setTyped(new FormData(form.current));
  useLayoutEffect(() => void read(), []);

  const onClose = () => {
    failure.forget();
    props.onClose();
  };
  const { title, subject, isWide } = props;
  return (
    <Dialog {...{ title, subject, isWide, onClose }}>
      <form ref={form} class="stack" onSubmit={submit} onInput={read}>
        {props.children}
        {typed && props.preview?.(fieldsOf(typed))}
        <Problem error={action.error} />
        <div class="row end">
          {action.isRunning && <Busy text={t(props.busy ?? "working")} />}
          <Button label={t("cancel")} onClick={onClose} />
          <Button
            type="submit"
            label={props.confirm ?? title}
            kind={props.isDangerous ? "danger" : "primary"}
          />
        </div>
      </form>
    </Dialog>
  );
}

/** A button that opens a form. */
export function FormButton({
  icon,
  kind,
  hidesLabel,
  ...form
}: FormProps & Omit<ButtonLook, "label">) {
  const [isOpen, setOpen] = useState(false);
  return (
    <>
      <Button label={form.title} {...{ icon, kind, hidesLabel }} onClick={() => setOpen(true)} />
      {isOpen && <FormDialog {...form} onClose={() => setOpen(false)} />}
    </>
  );
}
