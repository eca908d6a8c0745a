/** A dialog that shows what a change would hit, and makes exactly that change. */

import type { ComponentChildren } from "preact";
import { useMemo, useState } from "preact/hooks";
import { t } from "../../messages";
import { showShort } from "../../model/bytes";
import { Refusal } from "../../model/refusal";
import { type Plan, run } from "../../server/plans";
import { Dialog } from "../../ui/dialog";
import { useAction, useRead } from "../../ui/hooks";
import { store } from "../../ui/route";
import { Busy, Problem } from "../../ui/status";
import { VirtualList } from "../../ui/virtual-list";

export interface Ends {
  onClose: () => void;
  onDone: () => void;
}

/** Without children, the preview comes at once; with them, when the user asks for it. */
export function PlanDialog(
  props: Ends & {
    title: string;
    plan: (signal: AbortSignal) => Promise<Plan>;
    /** The preview is discarded when one of these changes. */
    inputs: unknown[];
    deletes?: boolean;
    children?: ComponentChildren;
  },
) {
  const inputs = useMemo(() => ({}), props.inputs);
  const [asked, setAsked] = useState(props.children ? null : { inputs });
  const isAsked = asked?.inputs === inputs;
  const { value: plan, error } = useRead(
    async (signal) => (isAsked ? props.plan(signal) : undefined),
    [asked, inputs],
  );
  const [done, setDone] = useState(0);
  const action = useAction();
  const all = plan?.steps.length ?? 0;

  const confirm = (steps: Plan["steps"]) =>
    action.run(async (signal) => {
      let made = 0;
      const progress = (count: number) => {
        made = count;
        setDone(count);
      };
      try {
        progress(0);
        if (!(await run(store.value, steps, progress, signal)))
          throw new Refusal("changedMeanwhile", { done: made, all });
        props.onDone();
      } catch (error) {
        setAsked({ inputs });
        throw error;
      }
    });
  const submit = (event: SubmitEvent) => {
    event.preventDefault();
    if (!plan) setAsked({ inputs });
  };

  return (
    <Dialog title={props.title} onClose={props.onClose}>
      <form class="stack" onSubmit={submit}>
        {props.children && (
          <fieldset class="stack" disabled={action.isRunning}>
            {props.children}
          </fieldset>
        )}
        <Problem error={error ?? action.error} />
        {isAsked && !plan && !error && <Busy text={t("planning")} />}
        {plan && <Preview plan={plan} deletes={props.deletes} />}
        <div class="row end">
          {action.isRunning && <Busy text={t("progress", { done, all })} />}
          <button type="button" onClick={props.onClose}>
            {t("cancel")}
          </button>
          <button type="submit" hidden={Boolean(plan)}>
            {t("preview")}
          </button>
          {plan && (
            <button
              type="button"
              class={props.deletes ? "danger" : "primary"}
              disabled={all === 0}
              onClick={() => confirm(plan.steps)}
            >
              {props.title}
            </button>
          )}
        </div>
      </form>
    </Dialog>
  );
}

function Preview({ plan: { count, lines }, deletes }: { plan: Plan; deletes?: boolean }) {
  return (
    <>
      <p role="status">
        {t(deletes ? "willDelete" : "willChange", { count })}{" "}
        {lines.length < count && t("firstListed", { count: lines.length })}
      </p>
      <VirtualList label={t("preview")} items={lines}>
        {({ key, to, effect }) => {
          const text = to ? `${showShort(key)} → ${showShort(to)}` : showShort(key);
          return (
            <>
              <span class="name" title={text}>
                {text}
              </span>
              {!deletes && <small class={`tag ${effect}`}>{t(effect)}</small>}
            </>
          );
        }}
      </VirtualList>
    </>
  );
}
