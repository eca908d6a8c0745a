# The values that APISIX, Milvus and Mayastor set for Bitnami's chart. Checks add those that identify one of them.
etcd:
  enabled: true
  image: {registry: registry.example.com, repository: bitnami/etcd, tag: other}
  auth:
    rbac: {create: false}
    token: {enabled: false}
  service: {port: 2379, peerPort: 2380, nodePorts: {clientPort: 30000, peerPort: ""}}
  persistence: {storageClass: null, accessMode: ReadWriteOnce, reclaimPolicy: Retain}
  livenessProbe: {enabled: true}
  removeMemberOnContainerTermination: false
  debug: false
