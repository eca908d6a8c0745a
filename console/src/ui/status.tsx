/** Says what is going on, or what went wrong. */

import type { ComponentChildren } from "preact";
import { type MessageName, t } from "../messages";
import { Refusal } from "../model/refusal";
import { isStaleLogin } from "../server/http";
import { reloadViews, session } from "../server/session";
import type { Loaded } from "./hooks";
import { Notice } from "./layout";

/** The server's texts for which there is advice. */
const ADVICE: [RegExp, MessageName][] = [
  [/permission denied$|Insufficient credentials/, "denied"],
  [/space exceeded/, "noSpace"],
  [/too large|larger than max/, "tooLarge"],
  [/has been compacted|outdated and cleared/, "compacted"],
  [/timed out|no leader|leader changed|server stopped/, "unavailable"],
  [/not supported for learner/, "learner"],
  [/root user does not have root role/, "rootLacksRole"],
  [/requested lease not found/, "leaseGone"],
  [/^etch: (regex|the pattern|Compiled)/, "badPattern"],
];

export function explain(error: unknown): string {
  if (error instanceof Refusal) return t(error.text, error.values);
  if (isStaleLogin(error)) return t("sessionEnded");
  const reason = error instanceof Error ? error.message : String(error);
  const advice = ADVICE.find(([text]) => text.test(reason))?.[1] ?? "refused";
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
