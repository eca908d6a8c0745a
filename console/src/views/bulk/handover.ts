/**
 * Passes keys to the console of another cluster, from tab to tab. So neither page sends a request
 * to another origin, and neither cluster sees the other's passwords. The receiving page only opens
 * the dialog Import: nothing is written before its user has seen the preview and confirmed it.
 */

import { signal } from "@preact/signals";
import type { Pair } from "../../model/files";
import { Refusal } from "../../model/refusal";
import type { StoreName } from "../../server/session";
import { go, linkWith, parameter } from "../../ui/route";

export interface Received {
  origin: string;
  pairs: Pair[];
}

const READY = "etch: ready for keys";

export const received = signal<Received | null>(null);

export function handOver(address: string, store: StoreName, pairs: Pair[]): void {
  const base = address
    .trim()
    .replace(/#.*/, "")
    .replace(/(\/console)?\/?$/, "");
  const url = /^https?:\/\//.test(base)
    ? URL.parse(`${base}/console/#/keys?store=${store}&receive=1`)
    : null;
  const tab = url && window.open(url);
  if (!url || !tab) throw new Refusal("badAddress");
  const send = ({ source, origin, data }: MessageEvent) => {
    if (source !== tab || origin !== url.origin || data !== READY) return;
    removeEventListener("message", send);
    tab.postMessage(pairs, url.origin);
  };
  addEventListener("message", send);
}

/** Asks the opener for its keys, if this page was opened for that. */
export function awaitHandover(): void {
  const opener = window.opener as Window | null;
  if (!opener || !parameter("receive")) return;
  go(linkWith({ receive: "" }));
  const isBytes = (it: unknown) => typeof it === "string" && !/[\u0100-\uffff]/.test(it);
  const receive = ({ source, origin, data }: MessageEvent) => {
    if (source !== opener || !Array.isArray(data)) return;
    if (!data.every((pair) => isBytes(pair?.key) && isBytes(pair?.value))) return;
    removeEventListener("message", receive);
    received.value = { origin, pairs: data };
  };
  addEventListener("message", receive);
  opener.postMessage(READY, "*");
}
