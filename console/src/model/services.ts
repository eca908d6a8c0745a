/** SkyDNS's records as instances of services, tested with the vectors of the crate `registry`. */

import { type Bytes, fromText, show, showShort, slice, toArray } from "./bytes";
import { fieldsOf } from "./json";
import { Refusal } from "./refusal";
import { foldersAbove } from "./spans";

/** A member's `--listen-dns`, `--dns-prefix` and `--dns-zones`. */
export interface Dns {
  addresses: string[];
  prefix: string;
  zones: string[];
}

export const NO_DNS: Dns = { addresses: [], prefix: "/skydns", zones: ["service.internal"] };

/** What a value says. Its texts are fit to be shown. */
export interface SkyRecord {
  /** `address:port`; empty for a record that only has a text, which is no instance. */
  endpoint: string;
  priority: number;
  weight: number;
  /** Followed by the metadata, as `name=value`. */
  tags: string[];
  group?: string;
}

/** Why an instance is out of service. */
export interface Status {
  state: "failing" | "disabled";
  sinceMs: number;
  reason: string;
}

/** A key in a zone. */
export interface Entry {
  key: Bytes;
  /** The key of the service. */
  service: Bytes;
  /** Empty for a record that is stored at the name of the service. */
  id: Bytes;
  lease: string;
  record: SkyRecord | Refusal;
  status?: Status;
  /** Only for a key in v2. It expires at `endsAt`, on the clock of `performance.now()`. */
  v2?: { endsAt?: number };
}

export interface Service {
  key: Bytes;
  /** The name in DNS, fit to be shown. */
  name: string;
  /** Whether resolvers can ask for the name. Only then may it go into a command. */
  isAskable: boolean;
  entries: Entry[];
  /** The passing ones. */
  instances: number;
  broken: number;
  failing: number;
  disabled: number;
  /** Whether it has had instances, and none passes now. */
  isDown: boolean;
}

/** What precedes the key of an instance that is out of service. A disabled one does not count as failing. */
export const STATUS_FOLDER = "/etch/services/" as Bytes;
const STATUS_PREFIXES = [
  ["disabled", `${STATUS_FOLDER}disabled`],
  ["failing", `${STATUS_FOLDER}status`],
] as const;

export const emptyService = (key: Bytes, name: Bytes, isAskable: boolean): Service => ({
  key,
  name: showShort(name),
  isAskable,
  entries: [],
  instances: 0,
  broken: 0,
  failing: 0,
  disabled: 0,
  isDown: false,
});

/** Returns the fields of a JSON object, or none. */
export function readObject(value: Bytes): Record<string, unknown> {
  try {
    return Object(JSON.parse(decoder.decode(toArray(value))));
  } catch {
    return {};
  }
}

/** Returns the fields of a JSON object. Other values have none. */
export const entriesOf = (json: unknown): [string, unknown][] =>
  json instanceof Object && !Array.isArray(json) ? Object.entries(json) : [];

const TAGS_MAX = 32;
const VALUE_MAX_BYTES = 32 * 1024;
const NUMBERS_MAX = { port: 2 ** 16 - 1, priority: 2 ** 16 - 1, weight: 2 ** 32 - 1 };
const TEXT_ONLY: SkyRecord = { endpoint: "", priority: 0, weight: 0, tags: [] };
const IPV4 = /^((25[0-5]|(2[0-4]|1\d|[1-9]?)\d)\.){3}(25[0-5]|(2[0-4]|1\d|[1-9]?)\d)$/;
const LABEL = /^(?!-)[a-z0-9_-]+(?<!-)$/;
const LABEL_MAX_BYTES = 63;
const NAME_MAX_BYTES = 253;

const isText = (json: string) => json.startsWith('"');
const isBetween = (least: bigint, limit: bigint) => (json: string) =>
  /^-?\d{1,19}$/.test(json) && BigInt(json) >= least && BigInt(json) < limit;
const TEXT = [isText, "needsText"] as const;
const INTEGER = [isBetween(-(2n ** 63n), 2n ** 63n), "needsInteger"] as const;
const FIELDS = new Map<string, readonly [(json: string) => boolean, Refusal["text"]]>([
  ["host", TEXT],
  ["text", TEXT],
  ["group", TEXT],
  ["port", INTEGER],
  ["priority", INTEGER],
  ["weight", INTEGER],
  ["targetstrip", INTEGER],
  ["ttl", [isBetween(0n, 2n ** 32n), "needsSeconds"]],
  ["mail", [(json) => json === "true" || json === "false", "needsBoolean"]],
]);

const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

/**
 * Returns the record, or why DNS leaves it out. `path` is the key without the prefix of all zones,
 * and begins with the `zoneLabels` labels of its zone.
 */
export function readRecord(path: string, value: Bytes, zoneLabels = 0): SkyRecord | Refusal {
  const fields = value.length > VALUE_MAX_BYTES ? new Refusal("largeRecord") : readFields(value);
  if (fields instanceof Refusal) return fields;
  const read = (field: string): unknown => JSON.parse(fields.get(field) ?? '""');
  const number = (field: string) => Number(read(field));
  const [host, tags] = [read("host") as string, read("tags")];
  if (!host) return read("text") ? TEXT_ONLY : new Refusal("noHost");
  if (isAddress(host)) {
    const labels = path.replace(/\/$/, "").split(/[/.]/);
    const strip = number("targetstrip");
    const staysInZone = strip > 0 && strip + Math.max(zoneLabels, 1) <= labels.length;
    if (path.includes("\0") || !fits(staysInZone ? labels.slice(0, -strip) : labels))
      return new Refusal("badInstanceKey");
  } else if (!isHostName(host)) return new Refusal("badHost");
  for (const [field, most] of Object.entries(NUMBERS_MAX)) {
    if (number(field) < 0 || number(field) > most)
      return new Refusal("outOfRange", { field, most });
  }

  // Tags or metadata with anything but strings are ignored as a whole.
  const isString = (it: unknown) => typeof it === "string";
  const all = Array.isArray(tags) && tags.every(isString) ? tags : [];
  const meta = entriesOf(read("meta"));
  if (meta.every(([, value]) => isString(value)))
    for (const [name, value] of meta) all.push(`${name}=${value}`);
  return {
    endpoint: `${host.includes(":") ? `[${host}]` : host}:${number("port")}`,
    priority: number("priority") || 10,
    weight: number("weight") || 100,
    group: read("group") as string,
    tags: all
      .slice(0, TAGS_MAX)
      .map((tag) => showShort(fromText(tag)))
      .concat(all.length > TAGS_MAX ? ["…"] : []),
  };
}

/** Reads the JSON of each field as Go does: names in any case, `null` for a missing field. */
function readFields(value: Bytes): Map<string, string> | Refusal {
  const fields = fieldsOf(decoder.decode(toArray(value)));
  if (!fields) return new Refusal("notAnObject");
  const found = new Map<string, string>();
  for (const [spelled, json] of fields) {
    const field = spelled.toLowerCase();
    const [isValid, reason] = FIELDS.get(field) ?? [];
    if (reason && json === "null") continue;
    if (reason && !isValid?.(json)) return new Refusal(reason, { field });
    found.set(field, json);
  }
  return found;
}

const isAddress = (host: string) =>
  IPV4.test(host) || (/^[\da-f:.]+$/i.test(host) && URL.canParse(`http://[${host}]`));

/** A name that ends with a number is a mistyped address. */
const isHostName = (host: string) =>
  host === "." ||
  (/^[\w.*/-]+$/.test(host) &&
    !/(^|\.)[\d/]+\.?$/.test(host) &&
    fits(host.replace(/\.$/, "").split(".")));

const fits = (labels: string[]) =>
  labels.join(".").length <= NAME_MAX_BYTES &&
  labels.every((label) => label.length >= 1 && label.length <= LABEL_MAX_BYTES);

/** The keys of the zones that hold services. */
export class Zones {
  /** The folder of all records. */
  readonly folder: Bytes;
  /** Without the reverse zones, whose records name no services. */
  readonly names: string[];
  /** Longest first, because one zone may lie in another. */
  private readonly folders: Bytes[];

  constructor({ prefix, zones }: Dns) {
    this.folder = fromText(prefix.replace(/\/*$/, "/"));
    this.names = zones
      .map((zone) => zone.toLowerCase().replace(/\.$/, ""))
      .filter((zone) => !/(^|\.)(in-addr|ip6)\.arpa$/.test(zone));
    const path = (zone: string) => (zone ? `${zone.split(".").reverse().join("/")}/` : "");
    this.folders = this.names
      .map((zone) => (this.folder + path(zone)) as Bytes)
      .sort((a, b) => b.length - a.length);
  }

  /** Returns `null` for a key outside the zones. */
  entry(key: Bytes, value: Bytes, lease: string): Entry | null {
    const [state, prefix = ""] = STATUS_PREFIXES.find(([, it]) => key.startsWith(`${it}/`)) ?? [];
    const entry = this.zoneEntry(key.slice(prefix.length) as Bytes, value, lease);
    if (!entry || !state) return entry;
    const { since_ms, reason } = readObject(value);
    const sinceMs = typeof since_ms === "number" ? since_ms : 0;
    return {
      ...entry,
      key,
      status: { state, sinceMs, reason: typeof reason === "string" ? show(fromText(reason)) : "" },
    };
  }

  private zoneEntry(key: Bytes, value: Bytes, lease: string): Entry | null {
    const zone = this.folders.find((folder) => key.startsWith(folder));
    if (!zone) return null;
    const slash = key.lastIndexOf("/");
    const [service, id] =
      slash < zone.length ? [key, ""] : [key.slice(0, slash), key.slice(slash + 1)];
    const zoneLabels = zone.slice(this.folder.length).split("/").length - 1;
    const record = readRecord(key.slice(this.folder.length), value, zoneLabels);
    return { key, service: service as Bytes, id: id as Bytes, lease, record };
  }

  /** Returns a service without entries. */
  service(key: Bytes): Service {
    const labels = key.slice(this.folder.length).split("/").reverse();
    const name = labels.join(".") as Bytes;
    const isAskable = fits(labels) && labels.every((label) => LABEL.test(label));
    return emptyService(key, name, isAskable);
  }

  /** Groups entries into services, in the order of their names. */
  services(entries: Iterable<Entry>): Service[] {
    const services = new Map<Bytes, Service>();
    const seen = new Set<string>();
    const rank = ({ status }: Entry) =>
      STATUS_PREFIXES.findIndex(([state]) => state === status?.state);
    for (const entry of [...entries].sort((a, b) => rank(a) - rank(b))) {
      const service = services.get(entry.service) ?? this.service(entry.service);
      services.set(entry.service, service);
      const name = `${entry.service}/${entry.id}`;
      service.isDown ||= entry.status !== undefined;
      // A status without an ID only marks the service as known.
      if (entry.status && (!entry.id || seen.has(name))) continue;
      seen.add(name);
      service.entries.push(entry);
    }

    // DNS answers for a name with all keys at and below it: `web` has the instances of `eu.web` too.
    for (const entry of [...services.values()].flatMap((it) => it.entries)) {
      const path = entry.id ? `${entry.service}/${entry.id}` : entry.service;
      for (const folder of foldersAbove(`${path}/` as Bytes, "/")) {
        const key = slice(folder, 0, -1);
        if (key !== entry.service)
          services.get(key)?.entries.push({ ...entry, id: slice(path as Bytes, folder.length) });
      }
    }
    for (const service of services.values()) count(service);
    return [...services.values()].sort((a, b) => (a.name < b.name ? -1 : 1));
  }
}

/** Counts the entries of a service, without those that DNS leaves out for their group. */
function count(service: Service): void {
  const group = answeredGroup(service.entries);
  for (const { record, status } of service.entries) {
    if (record instanceof Refusal) service.broken++;
    else if (record.endpoint && (!group || !record.group || record.group === group))
      service[status?.state ?? "instances"]++;
  }
  service.isDown &&= service.instances === 0;
}

/** Returns the only group that DNS answers with, if any. This follows `keep_one_group` in `zones`. */
function answeredGroup(entries: Entry[]): string {
  const served = entries
    .toSorted((a, b) => (a.key < b.key ? -1 : 1))
    .flatMap(({ key, record, status }) =>
      status || record instanceof Refusal
        ? []
        : { depth: key.split("/").length, group: record.group ?? "" },
    );

  // The shortest key decides. The search ends at a shorter one without a group.
  let [shortest = { depth: 0, group: "" }] = served;
  const searched: typeof served = [];
  for (const next of served) {
    if (next.depth < shortest.depth && !next.group) break;
    if (next.depth < shortest.depth) shortest = next;
    searched.push(next);
  }

  const { depth, group } = shortest;
  const hasRival = searched.some((it) => it.depth === depth && it.group && it.group !== group);
  return hasRival ? "" : group;
}

/** Whether a name contains a text, in any case. */
export const contains = (name: string, text: string): boolean =>
  name.toLowerCase().includes(text.toLowerCase());

/** Whether the ID, the address or a tag contains a text. */
export const mentions = ({ id, record }: Entry, text: string): boolean =>
  contains(show(id), text) ||
  (!(record instanceof Refusal) &&
    [record.endpoint, ...record.tags].some((it) => contains(it, text)));

/** Returns the number of passing instances. One that serves several services counts once. */
export function countInstances(services: Service[]): number {
  const passing = ({ service, record, status }: Entry, listedIn: Service) =>
    !status && !(record instanceof Refusal) && record.endpoint && service === listedIn.key;
  return services.reduce(
    (sum, it) => sum + it.entries.filter((entry) => passing(entry, it)).length,
    0,
  );
}

/** Broken records and instances that are out of service come first, or nobody would find them among thousands. */
export function inOrder(entries: Entry[]): Entry[] {
  const rank = (entry: Entry) => (entry.record instanceof Refusal || entry.status ? 0 : 1);
  return entries.toSorted((a, b) => rank(a) - rank(b) || (a.key < b.key ? -1 : 1));
}

/** The command that asks the member. `ownHost` stands in for an address that means "all". */
export function digCommand(addresses: string[], ownHost: string, name: string): string {
  const parts = addresses.map((address) => /^(.*):(\d+)$/.exec(address)?.slice(1) ?? []);
  const isAll = (host = "") => host === "0.0.0.0" || host === "[::]";
  const [host = "", port] =
    parts.find(([host]) => host === ownHost || isAll(host)) ?? parts[0] ?? [];
  const server = (isAll(host) ? ownHost : host).replace(/[[\]]/g, "");
  return `dig @${server}${port === "53" ? "" : ` -p ${port}`} ${name} SRV`;
}
