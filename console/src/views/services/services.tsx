/** The view Services: their list on the left, the instances of one on the right. */

import "./services.css";
import { useEffect, useMemo, useRef, useState } from "preact/hooks";
import { t } from "../../messages";
import { show } from "../../model/bytes";
import { type Dns, inOrder, mentions, NO_DNS, type Service, Zones } from "../../model/services";
import { below, within } from "../../model/spans";
import { followEntries } from "../../server/services";
import { generation, rightsIn, session } from "../../server/session";
import { ParameterField } from "../../ui/controls";
import { type Loaded, noticed } from "../../ui/hooks";
import { linkWith, parameter } from "../../ui/route";
import { Await } from "../../ui/status";
import { VirtualList } from "../../ui/virtual-list";
import { DnsNote, FirstService } from "./commands";
import { Instances } from "./instances";

const RETRY_MS = 2000;

export function Services() {
  const dns = session.value?.dns ?? NO_DNS;
  const zones = useMemo(() => new Zones(dns), [JSON.stringify(dns)]);
  const { isAdmitted, readable } = rightsIn("v3");
  if (!isAdmitted) return null;
  if (within(below(zones.folder), readable).length === 0)
    return <p class="page">{t("servicesDenied", { prefix: show(zones.folder) })}</p>;
  return <Followed key={zones} dns={dns} zones={zones} />;
}

function Followed({ dns, zones }: { dns: Dns; zones: Zones }) {
  return (
    <Await loaded={useServices(zones)} busy="loadingServices">
      {(services) =>
        services.length === 0 ? (
          <FirstService dns={dns} zones={zones} />
        ) : (
          <Panes dns={dns} zones={zones} services={services} />
        )
      }
    </Await>
  );
}

function Panes({ dns, zones, services }: { dns: Dns; zones: Zones; services: Service[] }) {
  const [key, filter] = [parameter("service"), show(parameter("filter"))];
  const listed = useMemo(
    () =>
      services.filter(
        ({ name, entries }) => name.includes(filter) || entries.some((it) => mentions(it, filter)),
      ),
    [services, filter],
  );
  const chosen = key ? (services.find((it) => it.key === key) ?? zones.service(key)) : listed[0];
  const instances = services.reduce((sum, service) => sum + service.instances, 0);
  const detail = useRef<HTMLElement>(null);
  // The keyboard would have to pass all other services on its way to the instances.
  const onChoose = () => requestAnimationFrame(() => detail.current?.focus());
  return (
    <div class={key ? "services shows-service" : "services"}>
      <section class="list" aria-label={t("services")}>
        <search>
          <ParameterField label={t("serviceFilter")} name="filter" />
        </search>
        <small>{t("serviceTotals", { services: services.length, instances })}</small>
        <VirtualList label={t("services")} items={listed}>
          {(service) => (
            <>
              <a
                class="name"
                href={linkWith({ service: service.key })}
                aria-current={service === chosen}
                onClick={onChoose}
              >
                {service.name}
              </a>
              {service.broken > 0 && (
                <span class="tag bad">{t("brokenCount", { count: service.broken })}</span>
              )}
              <span class="tag">{t("instanceCount", { count: service.instances })}</span>
            </>
          )}
        </VirtualList>
      </section>
      <section class="detail" aria-label={t("details")} ref={detail} tabIndex={-1}>
        {key && (
          <a class="narrow-only" href={linkWith({ service: "" })}>
            {t("allServices")}
          </a>
        )}
        {chosen ? (
          <OneService key={chosen.key} dns={dns} service={chosen} filter={filter} />
        ) : (
          <p role="status">{t("noServiceMatches")}</p>
        )}
      </section>
    </div>
  );
}

function OneService({ dns, service, filter }: { dns: Dns; service: Service; filter: string }) {
  const { name, entries, isAskable } = service;
  const shown = useMemo(
    () => inOrder(name.includes(filter) ? entries : entries.filter((it) => mentions(it, filter))),
    [entries, filter],
  );
  return (
    <>
      <h2 class="key">{name}</h2>
      {!isAskable && <p class="notice warn">{t("badServiceName")}</p>}
      <DnsNote dns={dns} name={isAskable ? name : ""} />
      {shown.length < entries.length && (
        <small>{t("someRecords", { count: shown.length, all: entries.length })}</small>
      )}
      {entries.length === 0 ? (
        <p role="status">{t("noInstances")}</p>
      ) : (
        <Instances entries={shown} />
      )}
    </>
  );
}

/** Follows the services. After a failure it reads all again, because the store may be a restored one. */
function useServices(zones: Zones): Loaded<Service[]> {
  const [loaded, setLoaded] = useState<Loaded<Service[]>>({});
  const follow = (signal: AbortSignal) =>
    followEntries(zones, (entries) => setLoaded({ value: zones.services(entries) }), signal).catch(
      (error) => signal.aborted || setLoaded(({ value }) => ({ value, error: noticed(error) })),
    );
  useEffect(() => {
    const ended = new AbortController();
    void (async () => {
      while (!ended.signal.aborted) {
        await follow(ended.signal);
        await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
      }
    })();
    return () => ended.abort();
  }, [generation.value]);
  return loaded;
}
