/** The commands that register a service and ask DNS for it, ready to be copied. */

import { useId, useRef, useState } from "preact/hooks";
import { t } from "../../messages";
import { show } from "../../model/bytes";
import { type Dns, digCommand, NO_DNS, type Zones } from "../../model/services";

/** Whether and where this member answers, and how to ask for `name` unless that is empty. */
export function DnsNote({ dns, name }: { dns: Dns; name: string }) {
  if (dns.addresses.length === 0) return <p>{t("dnsOff")}</p>;
  return (
    <>
      <p>{t("dnsOn", { addresses: dns.addresses.join(", ") })}</p>
      {name && <Command text={digCommand(dns.addresses, location.hostname, name)} />}
    </>
  );
}

export function FirstService({ dns, zones }: { dns: Dns; zones: Zones }) {
  const zone = zones.names.find((it) => NO_DNS.zones.includes(it)) ?? zones.names[0] ?? "";
  const prefix = dns.prefix.replace(/(?<=.)\/+$/, "");
  const flags = [
    prefix === NO_DNS.prefix ? "" : ` --dns-prefix ${quoted(prefix)}`,
    NO_DNS.zones.includes(zone) ? "" : ` --zone ${quoted(zone || ".")}`,
  ].join("");
  return (
    <div class="page narrow">
      <h2>{t("noServices")}</h2>
      <p>{t("servicesAre", { prefix: show(zones.folder), zones: dns.zones.join(", ") })}</p>
      <p>{t("registerProcess")}</p>
      <Command
        text={`etcdctl service run web --port 8000${flags} -- python3 -m http.server 8000`}
      />
      <p>{t("registerRunning")}</p>
      <Command text={`etcdctl service register web --port 8000${flags}`} />
      <DnsNote dns={dns} name={`web.${zone}`} />
    </div>
  );
}

const quoted = (word: string) =>
  /^[\w./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;

function Command({ text }: { text: string }) {
  const code = useRef<HTMLElement>(null);
  const [copied, setCopied] = useState("");
  const id = useId();
  const copy = () => {
    getSelection()?.selectAllChildren(code.current as HTMLElement);
    // `navigator.clipboard` is missing from a page that comes from another machine without TLS.
    if (document.execCommand("copy")) setCopied(text);
  };
  return (
    <div class="command">
      <code id={id} ref={code}>
        {text}
      </code>
      <small role="status">{copied === text && t("copied")}</small>
      <button type="button" aria-describedby={id} onClick={copy}>
        {t("copy")}
      </button>
    </div>
  );
}
