/** The state of the page that a link holds: `#/VIEW?name=value&…`, with bytes as values. */

import { computed, signal } from "@preact/signals";
import { type Bytes, fromUrl, NO_BYTES, toUrl } from "../model/bytes";
import { rightsIn } from "../server/session";
import type { Store } from "../server/store";
import { v2 } from "../server/v2";
import { hasOnlyV2Keys } from "../server/v2-keys";
import { v3 } from "../server/v3";

export const VIEWS = [
  "overview",
  "keys",
  "changes",
  "watch",
  "services",
  "leases",
  "locks",
  "cluster",
  "metrics",
  "users",
] as const;
export type View = (typeof VIEWS)[number];
/** An empty value removes its parameter. */
export type Parameters = Record<string, string>;

const hash = signal(location.hash);
addEventListener("hashchange", () => {
  hash.value = location.hash;
});

const parameters = computed<Parameters>(() => {
  const pairs = (hash.value.split("?")[1] ?? "").split("&").map((pair) => pair.split("="));
  return Object.fromEntries(pairs.map(([name, value]) => [name, fromUrl(value ?? "")]));
});

export const view = computed<View>(
  () => VIEWS.find((name) => hash.value.split("?")[0] === `#/${name}`) ?? "overview",
);

export const parameter = (name: string): Bytes => (parameters.value[name] ?? NO_BYTES) as Bytes;

/** The views that show the keys of one store. */
const KEY_VIEWS: View[] = ["keys", "changes", "watch"];

/** Whether the view exists for both stores. */
export const hasTwoStores = computed(() => [...KEY_VIEWS, "users"].includes(view.value));

/** A user whom only v2 knows gets an overview of that store. */
const isV2Overview = computed(
  () => view.value === "overview" && !rightsIn("v3").isAdmitted && Boolean(rightsIn("v2").user),
);

export const store = computed<Store>(() =>
  isV2Overview.value || (hasTwoStores.value && parameter("store") === "v2") ? v2 : v3,
);

/** The store in which keys are opened. Unless the user has chosen one, it is the one with keys. */
export const keyStore = computed<Store>(() =>
  hasOnlyV2Keys.value && !hasTwoStores.value ? v2 : store.value,
);

/** Returns a link to a view of the same store. */
export function linkTo(target: View, given: Parameters = {}): string {
  const all = Object.entries({ store: store.value === v2 ? "v2" : "", ...given });
  const query = all.flatMap(([name, value]) => (value ? [`${name}=${toUrl(value as Bytes)}`] : []));
  return `#/${target}${query.length > 0 ? "?" : ""}${query.join("&")}`;
}

/** Returns the link that opens a view, in `keyStore` if it shows keys. */
export function linkToView(target: View): string {
  const opensV2 = keyStore.value === v2 && KEY_VIEWS.includes(target);
  return linkTo(target, opensV2 ? { store: "v2" } : {});
}

/** Moves a view that was opened without any parameter to v2, if only v2 has keys. */
export function openStoreWithKeys(): void {
  if (!hasOnlyV2Keys.value || !KEY_VIEWS.includes(view.value) || hash.value.includes("?")) return;
  location.replace(linkTo(view.value, { store: "v2" }));
}

/** Returns a link to what is shown now, with some parameters changed. */
export const linkWith = (changed: Parameters): string =>
  linkTo(view.value, { ...parameters.value, ...changed });

export function go(link: string): void {
  location.hash = link;
  hash.value = location.hash;
}

/** Like `go`, without a step in the browser's history. */
export function replace(link: string): void {
  history.replaceState(null, "", link);
  hash.value = location.hash;
}
