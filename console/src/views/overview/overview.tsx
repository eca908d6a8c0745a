/** The view Overview: the first screen, with the cluster's health, its load and its data. */

import { KeyRound, Server } from "lucide";
import { useEffect } from "preact/hooks";
import { language, t } from "../../messages";
import { NO_BYTES } from "../../model/bytes";
import { type Cluster, countKeys, type KeyCount, knownCluster } from "../../server/cluster";
import { isGoEtcd, rightsIn, type StoreName } from "../../server/session";
import { hasOnlyV2Keys } from "../../server/v2-keys";
import { Card, Notice } from "../../ui/layout";
import { linkTo } from "../../ui/route";
import { MemberTable } from "../cluster/member-table";
import { leaderOf } from "../cluster/members";
import { usePoll } from "../cluster/polling";
import { isOld, knownArchive } from "../cluster/state";
import { WithCluster } from "../cluster/verdict";
import { UnreadV2 } from "../unread-v2";
import { Begin } from "./begin";
import { Busiest } from "./busiest";
import { LatestChanges, LatestV2Changes } from "./latest-changes";
import { Load } from "./load";
import { clusterStats, type Stat, Stats } from "./stats";
import "./overview.css";

type Counts = Partial<Record<StoreName, KeyCount>>;

const V3_COUNT_PAUSE_MS = 3000;
/** The member keeps count of its v3 keys, but must walk through those of v2. */
const V2_COUNT_PAUSE_MS = 30_000;

export function Overview() {
  const counts = { v3: useCount("v3", V3_COUNT_PAUSE_MS), v2: useCount("v2", V2_COUNT_PAUSE_MS) };
  if (!rightsIn("v3").isAdmitted && !knownCluster.value)
    return (
      <div class="page">
        <Notice>{t("needsV3User")}</Notice>
        <Stats stats={[keysStat(counts)]} />
      </div>
    );
  return <WithCluster>{(cluster) => <Dashboard cluster={cluster} counts={counts} />}</WithCluster>;
}

function useCount(store: StoreName, pauseMs: number): KeyCount | undefined {
  const { isAdmitted } = rightsIn(store);
  return usePoll(async () => (isAdmitted ? countKeys(store) : undefined), [isAdmitted], pauseMs)
    .value;
}

function Dashboard({ cluster, counts }: { cluster: Cluster; counts: Counts }) {
  const { isRoot } = rightsIn("v3");
  const isEmpty = counts.v3?.keys === 0;
  const v2Keys = counts.v2?.keys ?? 0;
  const knowsV2 = counts.v2 !== undefined || !rightsIn("v2").isAdmitted;
  const isOnlyV2 = isEmpty && v2Keys > 0;
  const areBothCounted = Boolean(counts.v3 && counts.v2);
  useEffect(() => {
    if (areBothCounted) hasOnlyV2Keys.value = isOnlyV2;
  }, [areBothCounted, isOnlyV2]);

  return (
    <>
      {isEmpty && <UnreadV2 prefix={NO_BYTES} />}
      {isOnlyV2 && (
        <Notice role="status">
          <span>{t("dataInV2", { count: v2Keys })}</span>
          <a href={linkTo("keys", { store: "v2" })}>{t("showV2Keys")}</a>
        </Notice>
      )}
      <Stats stats={clusterStats(cluster, knownArchive.value).toSpliced(2, 0, keysStat(counts))} />
      {isEmpty && isRoot && knowsV2 && v2Keys === 0 && leaderOf(cluster) && !isOld.value && (
        <Begin />
      )}
      {!isGoEtcd() && <Load cluster={cluster} />}
      <Card
        title={t("members")}
        icon={Server}
        actions={<a href={linkTo("cluster")}>{t("openCluster")}</a>}
      >
        <MemberTable cluster={cluster} />
      </Card>
      <div class="overview-pair">
        {isOnlyV2 && <LatestV2Changes keys={v2Keys} />}
        {!isOnlyV2 && counts.v3 && (
          <LatestChanges store="v3" revision={Number(cluster.revision)} keys={counts.v3.keys} />
        )}
        {isRoot && !isGoEtcd() && <Busiest />}
      </div>
    </>
  );
}

function keysStat({ v3, v2 }: Counts): Stat {
  const text = ({ keys, isPartial }: KeyCount) =>
    keys.toLocaleString(language.value) + (isPartial ? "+" : "");
  const showsV3 = v3 && (v3.keys > 0 || !v2?.keys);
  const [store, count] = showsV3 ? (["v3", v3] as const) : (["v2", v2] as const);
  const link = (to: StoreName) => linkTo("keys", { store: to === "v2" ? to : "" });
  const note = t(rightsIn(store).isRoot ? "inStore" : "readableInStore", { store });
  return {
    label: t("keys"),
    icon: KeyRound,
    value: count ? <a href={link(store)}>{text(count)}</a> : "–",
    note: count && (
      <>
        {note}
        {showsV3 && v2 && v2.keys > 0 && (
          <>
            {" · "}
            <a href={link("v2")}>{t("keysInV2", { count: text(v2) })}</a>
          </>
        )}
      </>
    ),
  };
}
