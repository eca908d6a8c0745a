/** The messages that say what an action has done, and offer to undo it. */

import { signal } from "@preact/signals";
import { CircleAlert, CircleCheck, Undo2, X } from "lucide";
import { useEffect, useState } from "preact/hooks";
import { t } from "../messages";
import { isStaleLogin } from "../server/http";
import { Button } from "./button";
import { useAction } from "./hooks";
import { Icon } from "./icon";
import { explain } from "./status";

interface Toast {
  id: number;
  text: string;
  undo?: Undo;
  /** What the action applied to, if the text does not say; or why it has failed. */
  subject?: string;
  /** The message reports a failure, and stays until it is dismissed. */
  isFailure?: boolean;
}

/** Takes an action back, and reports that with `notify`. What it throws is shown in the message. */
export type Undo = (signal: AbortSignal) => Promise<unknown>;

/** Older messages are collapsed behind a button. */
const SHOWN_MAX = 3;
const TOASTS_MAX = 100;
const PLAIN_MS = 5000;
const WITH_UNDO_MS = 60_000;

const toasts = signal<Toast[]>([]);
let count = 0;

/** Shows a message. It replaces an older one with the same text, unless that offers Undo. */
export function notify(text: string, undo?: Undo, subject?: string): void {
  show({ text, undo, subject });
}

/** Shows why an action has failed, when its own view no longer can. */
export function notifyOfFailure(error: unknown, action: string): void {
  // After an ended login, the page asks for a sign-in anyway.
  const cause = isStaleLogin(error) ? undefined : explain(error);
  show({ text: t("actionFailed", { action }), subject: cause, isFailure: true });
}

function show(toast: Omit<Toast, "id">): void {
  const others = toasts.peek().filter((it) => it.undo || it.text !== toast.text);
  toasts.value = [...others, { id: ++count, ...toast }].slice(-TOASTS_MAX);
}

/** Removes all messages, whose Undo belongs to the user who got them. */
export function clearToasts(): void {
  toasts.value = [];
}

export function Toasts() {
  const [isExpanded, setExpanded] = useState(false);
  const earlier = toasts.value.slice(0, -SHOWN_MAX);
  const undoable = earlier.filter((it) => it.undo).length;
  useEffect(() => {
    if (undoable === 0) setExpanded(false);
  }, [undoable]);
  return (
    <section class="toasts" aria-label={t("messages")} aria-live="polite">
      {toasts.value.map((toast) => (
        <Message key={toast.id} {...toast} isCollapsed={!isExpanded && earlier.includes(toast)} />
      ))}
      {/* It comes last, so that expanding moves no Undo under the pointer. */}
      {undoable > 0 && (
        <Button
          label={t("earlierActions", { count: undoable })}
          aria-expanded={isExpanded}
          onClick={() => setExpanded(!isExpanded)}
        />
      )}
    </section>
  );
}

function Message(props: Toast & { isCollapsed: boolean }) {
  const { id, text, undo, subject, isFailure, isCollapsed } = props;
  const action = useAction();
  const [isHeld, setHeld] = useState(false);
  const close = () => {
    toasts.value = toasts.value.filter((it) => it.id !== id);
  };
  const isBad = isFailure || Boolean(action.error);
  const stays = isHeld || action.isRunning || isBad;
  useEffect(() => {
    if (stays) return;
    const timer = setTimeout(close, undo ? WITH_UNDO_MS : PLAIN_MS);
    return () => clearTimeout(timer);
  }, [stays]);
  return (
    <div
      class={isBad ? "toast bad" : "toast"}
      hidden={isCollapsed && !stays}
      onPointerEnter={() => setHeld(true)}
      onPointerLeave={() => setHeld(false)}
      onFocusIn={() => setHeld(true)}
      onFocusOut={() => setHeld(false)}
    >
      <Icon of={isBad ? CircleAlert : CircleCheck} />
      <p role={isFailure ? "alert" : undefined}>
        {action.error ? explain(action.error) : action.isRunning ? t("undoingNow") : text}
        {subject && <small class="block">{subject}</small>}
      </p>
      {undo && (
        <Button
          label={t("undoThis")}
          icon={Undo2}
          kind="quiet"
          aria-disabled={action.isRunning}
          // Dismissing the message must not stop the work halfway.
          onClick={() => action.run(() => undo(new AbortController().signal).then(close))}
        />
      )}
      <Button label={t("dismiss")} icon={X} kind="quiet" hidesLabel onClick={close} />
    </div>
  );
}
