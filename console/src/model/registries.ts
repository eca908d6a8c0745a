/** The instances that other registries store. They are tested with the vectors of the crate `registry`. */

import { type Bytes, fromText } from "./bytes";
import { Refusal } from "./refusal";
import {
  type Entry,
  emptyService,
  entriesOf,
  readObject,
  readRecord,
  type Service,
} from "./services";

export interface Registry {
  title: string;
  /** Where its keys are by default. */
  prefix: string;
  /** Whether its keys can be in v2 too. */
  isAlsoInV2?: boolean;
  /** Returns the fields of a SkyDNS record for each instance in a value. */
  read(value: Bytes): object[];
}

const URLS_MAX = 16;
const ENDPOINT = /^(?:\[([\w.:-]{1,253})]|([\w.:-]{1,253})):(\d{1,5})$/;
const HYPHEN_AT_END_OF_LABEL = /(^|\.)-|-(\.|$)/;

export const REGISTRATOR: Registry = {
  title: "registrator",
  prefix: "/services/",
  isAlsoInV2: true,
  read: (value) => ofEndpoint(value),
};

/** A key from which instances are read. */
export type Pair = Pick<Entry, "key" | "lease" | "v2"> & { value: Bytes };

/** By their names in `--layout`. */
export const REGISTRIES = new Map<string, Registry>([
  ["go-zero", { title: "go-zero", prefix: "", read: (value) => ofEndpoint(value) }],
  ["kratos", { title: "Kratos", prefix: "/microservices/", read: ofKratos }],
  ["grpc", { title: "gRPC", prefix: "", read: ofGrpc }],
  ["registrator", REGISTRATOR],
]);

function ofEndpoint(endpoint: unknown, more = {}): object[] {
  const [, bracketed, plain, port] =
    (typeof endpoint === "string" && ENDPOINT.exec(endpoint)) || [];
  const host = bracketed ?? plain;
  return host && !HYPHEN_AT_END_OF_LABEL.test(host) ? [{ host, port: Number(port), ...more }] : [];
}

/** Returns metadata with each value as text, and without the entries that have control characters. */
function ofMetadata(json: unknown): Record<string, string> {
  const texts = entriesOf(json).map(([name, value]) => [
    name,
    typeof value === "string" ? value : JSON.stringify(value),
  ]);
  return Object.fromEntries(texts.filter((entry) => !/\p{Cc}/u.test(entry.join(""))));
}

/** Returns the scheme and the endpoint of a URL. */
function ofUrl(text: unknown): [string, string] | [] {
  if (typeof text !== "string" || !URL.canParse(text)) return [];
  const { protocol, hostname, port } = new URL(text);
  const scheme = protocol.slice(0, -1);
  return [scheme, `${hostname}:${port || (scheme.endsWith("s") ? 443 : 80)}`];
}

function ofGrpc(value: Bytes): object[] {
  const json = readObject(value);
  return ofEndpoint(json.Addr, { meta: ofMetadata(json.Metadata) });
}

function ofKratos(value: Bytes): object[] {
  const { endpoints, metadata, version } = readObject(value);
  const { weight = "", ...meta } = ofMetadata(metadata);
  if (typeof version === "string" && version) meta.version = version;
  const schemes = new Map<string, string[]>();
  for (const url of Array.isArray(endpoints) ? endpoints.slice(0, URLS_MAX) : []) {
    const [scheme, endpoint] = ofUrl(url);
    if (scheme && endpoint) schemes.set(endpoint, [...(schemes.get(endpoint) ?? []), scheme]);
  }
  const more = { meta, weight: /^\d+$/.test(weight) ? Number(weight) : 0 };
  return [...schemes].flatMap(([endpoint, tags]) => ofEndpoint(endpoint, { tags, ...more }));
}

/** Groups keys into services. Values of another format are left out: the prefix may be shared. */
export function servicesIn(registry: Registry, prefix: Bytes, pairs: Pair[]): Service[] {
  const services = new Map<Bytes, Service>();
  for (const { key, value, lease, v2 } of pairs) {
    const slash = key.lastIndexOf("/");
    if (slash <= prefix.length) continue;
    const name = key.slice(prefix.length, slash) as Bytes;
    for (const [position, fields] of registry.read(value).entries()) {
      const record = readRecord("instance", fromText(JSON.stringify(fields)));
      if (record instanceof Refusal) continue;
      const service = services.get(name) ?? emptyService(name, name, false);
      services.set(name, service);
      const id = (key.slice(slash + 1) + (position ? `:${position}` : "")) as Bytes;
      service.instances = service.entries.push({ key, service: name, id, lease, record, v2 });
    }
  }
  return [...services.values()];
}
