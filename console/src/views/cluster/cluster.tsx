/** The view Cluster: findings, members, limits and maintenance. */

import { Plus, Server } from "lucide";
import { t } from "../../messages";
import { knownCluster } from "../../server/cluster";
import { isGoEtcd, rightsIn } from "../../server/session";
import { Button } from "../../ui/button";
import { Facts } from "../../ui/controls";
import { Card } from "../../ui/layout";
import { Limits } from "./limits";
import { Maintenance } from "./maintenance";
import { openAddDialog } from "./member-dialogs";
import { MemberTable, mayChangeMembers } from "./member-table";
import { WithCluster } from "./verdict";

export function ClusterView() {
  const add = knownCluster.value && mayChangeMembers(knownCluster.value) && (
    <Button label={t("addMember")} icon={Plus} kind="primary" onClick={openAddDialog} />
  );
  return (
    <WithCluster actions={add}>
      {(cluster) => (
        <>
          <Card title={t("members")} icon={Server}>
            <Facts
              facts={[
                [t("clusterVersion"), cluster.cluster_version],
                [t("revision"), cluster.revision],
                [t("compactedRevision"), Math.max(1, Number(cluster.compacted_revision ?? 0))],
              ]}
            />
            <MemberTable cluster={cluster} isDetailed />
          </Card>
          {rightsIn("v3").isRoot && !isGoEtcd() && <Limits />}
          {rightsIn("v3").isRoot && <Maintenance revision={cluster.revision} />}
        </>
      )}
    </WithCluster>
  );
}
