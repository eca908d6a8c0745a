/** The parts from which views are put together. */

import { CircleAlert, CircleCheck, type IconNode, Info, TriangleAlert } from "lucide";
import type { ComponentChildren } from "preact";
import { useId } from "preact/hooks";
import { t } from "../messages";
import { CopyButton } from "./button";
import { Icon } from "./icon";

export type Tone = "good" | "warn" | "bad" | "info";

export const TONE_ICONS: Record<Tone, IconNode> = {
  good: CircleCheck,
  warn: TriangleAlert,
  bad: CircleAlert,
  info: Info,
};

/** The first line of a view: what it is about, and on the right its actions. */
export function PageHead(props: {
  title?: ComponentChildren;
  note?: ComponentChildren;
  children?: ComponentChildren;
}) {
  return (
    <div class="page-head">
      <div>
        {props.title && <h2>{props.title}</h2>}
        {props.note && <p>{props.note}</p>}
      </div>
      <div class="row">{props.children}</div>
    </div>
  );
}

/** A region with a title. A table or list inside it reaches its edges. */
export function Card(props: {
  title: string;
  icon?: IconNode;
  actions?: ComponentChildren;
  class?: string;
  children: ComponentChildren;
}) {
  const id = useId();
  return (
    <section class={`card ${props.class ?? ""}`} aria-labelledby={id}>
      <div class="card-head">
        {props.icon && <Icon of={props.icon} />}
        <h2 id={id}>{props.title}</h2>
        {props.actions}
      </div>
      {props.children}
    </section>
  );
}

/** Stands where there is no data: why not, and what to do. */
export function Empty(props: { icon: IconNode; title: string; children?: ComponentChildren }) {
  return (
    <div class="empty">
      <Icon of={props.icon} />
      <h2>{props.title}</h2>
      {props.children}
    </div>
  );
}

export function Tag(props: { tone?: Tone; icon?: IconNode; children: ComponentChildren }) {
  return (
    <span class={`tag ${props.tone ?? ""}`}>
      {props.icon && <Icon of={props.icon} />}
      {props.children}
    </span>
  );
}

export function Notice(props: {
  tone?: Tone;
  role?: "status" | "alert";
  children: ComponentChildren;
}) {
  const { tone = "info" } = props;
  return (
    <div class={`notice with-icon ${tone}`} role={props.role}>
      <Icon of={TONE_ICONS[tone]} />
      <div>{props.children}</div>
    </div>
  );
}

/** A bar that is filled by `share`, from 0 to 1. `text` says the same for a screen reader. */
export function Meter(props: { label: string; share: number; text: string; tone?: Tone }) {
  const percent = Math.round(100 * Math.min(1, props.share || 0));
  return (
    // biome-ignore lint/a11y/useSemanticElements: browsers do not agree on how to style a meter
    <div
      class={`meter ${props.tone ?? ""}`}
      role="meter"
      aria-label={props.label}
      aria-valuenow={percent}
      aria-valuetext={props.text}
      title={props.text}
    >
      <div style={{ width: `${percent}%` }} />
    </div>
  );
}

/** A command for a shell, ready to be copied. */
export function Command({ text }: { text: string }) {
  return (
    <div class="command">
      <code>{text}</code>
      <CopyButton label={t("copyThisCommand")} text={text} />
    </div>
  );
}
