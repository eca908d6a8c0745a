/** Says what is going on, or what went wrong. */

import type { ComponentChildren } from "preact";
import { type MessageName, t } from "../messages";
import { Refusal } from "../model/refusal";
import { isStaleLogin, whyRefused } from "../server/http";
import { reloadViews, session } from "../server/session";
import type { Loaded } from "./hooks";
import { Notice } from "./layout";

/** The reasons for which there is advice. */
const ADVICE = [
  "denied",
  "noSpace",
  "tooLarge",
  "compacted",
  "unavailable",
  "learner",
  "rootLacksRole",
  "leaseGone",
  "badPattern",
] as const;

export function explain(error: unknown): string {
  if (error instanceof Refusal) return t(error.text, error.values);
  if (isStaleLogin(error)) return t("sessionEnded");
  const reason = error instanceof Error ? error.message : String(error);
  const advice = ADVICE.find((known) => known === whyRefused(error)) ?? "refused";
  return t(advice, { reason: reason.replace(/^etc(h|dserver): /, "") });
}

/** There is no spinner without a text. */
export function Busy({ text }: { text: string }) {
  return (
    <p class="busy" role="status">
      {text}
    </p>
  );
}

export function Problem({ error, children }: { error: unknown; children?: ComponentChildren }) {
  if (!error) return null;
  return (
    <Notice tone="bad" role="alert">
      <span>{explain(error)}</span>
      {children}
    </Notice>
  );
}

/** Shows the result of a read, or why there is none yet. */
export function Await<T>(props: {
  loaded: Loaded<T>;
  busy: MessageName;
  /** The member answers this read only when the cluster has a leader. */
  needsLeader?: boolean;
  children: (value: T) => ComponentChildren;
}) {
  const { value, error } = props.loaded;
  const busy = props.needsLeader && !session.value?.hasLeader ? "waitsForLeader" : props.busy;
  return (
    <>
      <Problem error={error}>
        <button type="button" onClick={reloadViews}>
          {t("tryAgain")}
        </button>
      </Problem>
      {value === undefined ? !error && <Busy text={t(busy)} /> : props.children(value)}
    </>
  );
}
