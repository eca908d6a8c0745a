export { ClusterView as Overview } from "../cluster/cluster";
