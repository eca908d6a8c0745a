/** Form controls with their labels, and other small parts of several views. */

import type { ComponentChildren, JSX } from "preact";
import { useEffect, useId, useLayoutEffect, useState } from "preact/hooks";
import { durationText } from "../messages";
import { parse, showKey } from "../model/bytes";
import { go, linkWith, parameter, replace } from "./route";

type InputProps = JSX.IntrinsicElements["input"];

export function Field({ label, hint, ...input }: { label: string; hint?: string } & InputProps) {
  const id = useId();
  const all = {
    autocomplete: "off",
    autocapitalize: "off",
    spellcheck: false,
    ...input,
  } as InputProps;
  return (
    <div class="field">
      <label for={id}>{label}</label>
      <input id={id} aria-describedby={hint && `${id}-hint`} {...all} />
      {hint && <small id={`${id}-hint`}>{hint}</small>}
    </div>
  );
}

/**
 * A field whose bytes go into the page's link when the user leaves it or presses Enter, or with
 * `isLive` while typing.
 */
export function ParameterField(props: { label: string; name: string; isLive?: boolean }) {
  const { label, name, isLive } = props;
  const stored = showKey(parameter(name));
  const [typed, setTyped] = useState(stored);
  useLayoutEffect(() => {
    if (!isLive || showKey(parse(typed)) !== stored) setTyped(stored);
  }, [stored]);
  const onInput = (text: string) => {
    setTyped(text);
    if (isLive) replace(linkWith({ [name]: parse(text) }));
  };
  return (
    <Field
      label={label}
      value={typed}
      onInput={(event) => onInput(event.currentTarget.value)}
      onChange={(event) => go(linkWith({ [name]: parse(event.currentTarget.value) }))}
    />
  );
}

export function Check(props: {
  label: string;
  name?: string;
  checked: boolean;
  onChange: (checked: boolean) => void;
}) {
  return (
    <label class="check">
      <input
        type="checkbox"
        name={props.name}
        checked={props.checked}
        onChange={(event) => props.onChange(event.currentTarget.checked)}
      />
      {props.label}
    </label>
  );
}

export function Select<T extends string>(props: {
  label: string;
  /** Values with their texts. */
  options: (readonly [T, string])[];
  name?: string;
  value?: T;
  hidesLabel?: boolean;
  onChange?: (value: T) => void;
}) {
  const id = useId();
  return (
    <div class="select">
      <label for={id} class={props.hidesLabel ? "unseen" : undefined}>
        {props.label}
      </label>
      <select
        id={id}
        name={props.name}
        value={props.value}
        onChange={(event) => props.onChange?.(event.currentTarget.value as T)}
      >
        {props.options.map(([value, text]) => (
          <option key={value} value={value}>
            {text}
          </option>
        ))}
      </select>
    </div>
  );
}

/** Names with their values, side by side. */
export function Facts({ facts }: { facts: [string, ComponentChildren][] }) {
  return (
    <dl class="facts">
      {facts.map(
        ([name, value]) =>
          value && (
            <div key={name}>
              <dt>{name}</dt>
              <dd>{value}</dd>
            </div>
          ),
      )}
    </dl>
  );
}

export function Table(props: { label: string; columns: string[]; children: ComponentChildren }) {
  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: on a narrow screen, the keyboard must scroll it
    <div class="table" tabIndex={0}>
      <table aria-label={props.label}>
        <thead>
          <tr>
            {props.columns.map((column) => (
              <th key={column}>{column}</th>
            ))}
          </tr>
        </thead>
        <tbody>{props.children}</tbody>
      </table>
    </div>
  );
}

/** Counts down to a moment on the clock of `performance.now()`. */
export function Countdown({ endsAt }: { endsAt: number }) {
  const [, setTick] = useState(0);
  useEffect(() => {
    const timer = setInterval(() => setTick((tick) => tick + 1), 500);
    return () => clearInterval(timer);
  }, []);
  const seconds = Math.max(0, Math.ceil((endsAt - performance.now()) / 1000));
  return <span role="timer">{durationText(seconds)}</span>;
}

/** Hands a file to the user. `name` is cut down to characters that every file system takes. */
export function download(name: string, content: BlobPart): void {
  const link = document.createElement("a");
  link.download =
    name
      .replace(/[^\p{L}\p{N}_.-]+/gu, "-")
      .replace(/^[-.]+/, "")
      .slice(-100) || "value";
  link.href = URL.createObjectURL(new Blob([content], { type: "application/octet-stream" }));
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), 60_000);
}
