/** The view Services: their list on the left, the instances of one on the right. */

import { v2KeysUnder } from "../../server/v2-keys";
import { Notice } from "../../ui/layout";
import { UnreadV2 } from "../unread-v2";
import "./services.css";
import { useEffect, useMemo, useRef, useState } from "preact/hooks";
import { t } from "../../messages";
import { type Bytes, show } from "../../model/bytes";
import { REGISTRATOR, REGISTRIES, type Registry } from "../../model/registries";
import {
  contains,
  countInstances,
  type Dns,
  emptyService,
  inOrder,
  mentions,
  NO_DNS,
  type Service,
  STATUS_FOLDER,
  Zones,
} from "../../model/services";
import { below, within } from "../../model/spans";
import { followEntries, readRegistry } from "../../server/services";
import { generation, rightsIn, session } from "../../server/session";
import { ParameterField, Select } from "../../ui/controls";
import { type Loaded, noticed, useLoad } from "../../ui/hooks";
import { go, linkTo, linkWith, parameter } from "../../ui/route";
import { Await } from "../../ui/status";
import { VirtualList } from "../../ui/virtual-list";
import { DnsNote, FirstService } from "./commands";
import { Instances } from "./instances";

const RETRY_MS = 2000;

/** The keys of another registry may be all over the store, so they are read again, not followed. */
const REGISTRY_REFRESH_MS = 3000;

export function Services() {
  const name: string = parameter("registry");
  const registry = REGISTRIES.get(name);
  if (!rightsIn("v3").isAdmitted) return null;
  return (
    <>
      <div class="registries">
        <Select
          label={t("registry")}
          options={[
            ["", "etcdctl service, DNS"],
            ...[...REGISTRIES].map(([id, it]) => [id, it.title] as const),
          ]}
          value={name}
          onChange={(registry) => go(linkTo("services", { registry }))}
        />
        {registry && <ParameterField label={t("registryPrefix")} name="prefix" />}
      </div>
      {registry ? <OtherRegistry registry={registry} /> : <OwnRegistry />}
    </>
  );
}

function OtherRegistry({ registry }: { registry: Registry }) {
  const prefix = (parameter("prefix").replace(/(?<=[^/])$/, "/") || registry.prefix) as Bytes;
  const loaded = useLoad(
    (signal) => readRegistry(registry, prefix, signal),
    [registry, prefix],
    REGISTRY_REFRESH_MS,
  );
  return (
    <>
      {registry.isAlsoInV2 && <UnreadV2 prefix={prefix} />}
      <Await loaded={loaded} busy="loadingServices">
        {(services) =>
          services.length === 0 ? (
            <p role="status">{t("noRegistryServices", { registry: registry.title })}</p>
          ) : (
            <Panes services={services} />
          )
        }
      </Await>
    </>
  );
}

function OwnRegistry() {
  const dns = session.value?.dns ?? NO_DNS;
  const zones = useMemo(() => new Zones(dns), [JSON.stringify(dns)]);
  const { readable } = rightsIn("v3");
  if (within(below(zones.folder), readable).length === 0)
    return <p class="page">{t("servicesDenied", { prefix: show(zones.folder) })}</p>;
  return (
    <>
      {within(below(STATUS_FOLDER), readable).length === 0 && (
        <small>{t("statusDenied", { prefix: STATUS_FOLDER })}</small>
      )}
      <Followed key={zones} dns={dns} zones={zones} />
    </>
  );
}

function Followed({ dns, zones }: { dns: Dns; zones: Zones }) {
  return (
    <Await loaded={useServices(zones)} busy="loadingServices">
      {(services) =>
        services.length === 0 ? (
          <>
            <UnreadV2 prefix={zones.folder} reason="v2UnreadRecords" />
            <RegistratorInV2 />
            <FirstService dns={dns} zones={zones} />
          </>
        ) : (
          <Panes dns={dns} zones={zones} services={services} />
        )
      }
    </Await>
  );
}

/** Leads the users of registrator to their services, which are not in the zone. */
function RegistratorInV2() {
  const { value } = useLoad(() => v2KeysUnder(REGISTRATOR.prefix as Bytes), []);
  if (value !== "some") return null;
  return (
    <Notice>
      <span>{t("v2HasRegistrator")}</span>
      <a href={linkTo("services", { registry: "registrator" })}>{t("showRegistrator")}</a>
    </Notice>
  );
}

/** Another registry has neither `dns` nor `zones`. */
function Panes({ dns, zones, services }: { dns?: Dns; zones?: Zones; services: Service[] }) {
  const [key, filter] = [parameter("service"), show(parameter("filter"))];
  const listed = useMemo(
    () =>
      services.filter(
        ({ name, entries }) => contains(name, filter) || entries.some((it) => mentions(it, filter)),
      ),
    [services, filter],
  );
  const chosen = key
    ? (services.find((it) => it.key === key) ??
      zones?.service(key) ??
      emptyService(key, key, false))
    : listed[0];
  const instances = useMemo(() => countInstances(services), [services]);
  const detail = useRef<HTMLElement>(null);
  // The keyboard would have to pass all other services on its way to the instances.
  const onChoose = () => requestAnimationFrame(() => detail.current?.focus());
  return (
    <div class={key ? "services shows-service" : "services"}>
      <section class="list" aria-label={t("services")}>
        <search>
          <ParameterField label={t("serviceFilter")} name="filter" isLive />
        </search>
        <small>{t("serviceTotals", { services: services.length, instances })}</small>
        <VirtualList label={t("services")} items={listed}>
          {(service) => (
            <>
              <a
                class="name"
                href={linkWith({ service: service.key })}
                title={service.name}
                aria-current={service === chosen}
                onClick={onChoose}
              >
                {service.name}
              </a>
              {service.broken > 0 && (
                <span class="tag bad">{t("brokenCount", { count: service.broken })}</span>
              )}
              {service.failing > 0 && (
                <span class="tag bad">{t("failingCount", { count: service.failing })}</span>
              )}
              {service.disabled > 0 && (
                <span class="tag warn">{t("disabledCount", { count: service.disabled })}</span>
              )}
              {service.isDown ? (
                <span class="tag bad">{t("serviceDown")}</span>
              ) : (
                <span class="tag">{t("instanceCount", { count: service.instances })}</span>
              )}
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

function OneService({ dns, service, filter }: { dns?: Dns; service: Service; filter: string }) {
  const { name, entries, isAskable } = service;
  const shown = useMemo(
    () => inOrder(contains(name, filter) ? entries : entries.filter((it) => mentions(it, filter))),
    [entries, filter],
  );
  return (
    <>
      <h2 class="key">{name}</h2>
      {service.isDown && <p class="notice bad">{t("serviceDownHint")}</p>}
      {dns && !isAskable && <p class="notice warn">{t("badServiceName")}</p>}
      {dns && <DnsNote dns={dns} name={isAskable ? name : ""} />}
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
