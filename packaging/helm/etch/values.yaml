# See docs/guides/helm.md. docs/guides/helm-migrate.md lists further values that parent charts set.

# From 1 to 9. Change it with `helm upgrade`, never with `kubectl scale`.
replicaCount: 3
# To scale down in two steps, as under Argo CD: so many further pods keep running, but never join.
retiringCount: 0

image:
  registry: localhost
  repository: etch
  tag: ""                  # default: the chart's appVersion
  digest: ""               # replaces the tag
  pullPolicy: IfNotPresent
  pullSecrets: []          # names

# Objects are named RELEASE-etcd, or RELEASE if that contains "etcd". These three are fixed at installation.
nameOverride: ""
fullnameOverride: ""
clusterDomain: cluster.local

auth:
  rbac:
    create: true           # enables auth, with the user root, before the first client is served
    rootPassword: ""       # default: generated once
    existingSecret: ""
    existingSecretPasswordKey: etcd-root-password
    resetPassword: false   # each starting member gives root the secret's password
  # A certificate comes from existingSecret or from cert-manager. With neither, it is generated once.
  client:
    secureTransport: false
    enableAuthentication: false   # requires client certificates; needs existingSecret or issuerRef
    issuerRef: {}          # for cert-manager, such as {kind: ClusterIssuer, name: internal}
    existingSecret: ""
    certFilename: cert.pem # the keys in existingSecret
    certKeyFilename: key.pem
    caFilename: ca.crt
  peer:
    secureTransport: true  # mutual TLS; fixed at installation
    issuerRef: {}
    existingSecret: ""
    certFilename: cert.pem
    certKeyFilename: key.pem
    caFilename: ca.crt
    existingJoinSecret: "" # only without TLS; has the key join-secret. Default: generated once

archive:
  url: ""                  # s3://BUCKET/PREFIX, or file:///archive with existingClaim
  existingClaim: ""        # a ReadWriteMany claim, mounted at /archive
  credentialsSecret: ""    # its keys become variables: AWS_ACCESS_KEY_ID, AWS_REGION, ...
  interval: 1s
  retention: 7d
  recipient: ""            # age public keys, separated by commas
  identitySecret: ""       # has the age secret key as key.txt, to restore an encrypted archive
  restore: wait            # if all volumes are empty: wait, auto or never
  restoreTime: ""          # or restore the state at this time, such as "2026-03-01T14:05:00Z"
  restoreHistory: ""       # or restore from this history, as `etcdutl archive list` shows it

# If all volumes are empty, the members restore this file.
startFromSnapshot:
  # enabled: true          # has no default: set it with the other two
  existingClaim: ""        # all pods mount it
  snapshotFilename: ""

# After the loss of a majority, or on copied volumes: the ID of the member to recover from.
recoverFrom: ""
# The IDs of members that move their data aside at their next start, and continue empty.
setAside: ""               # a list, or separated by commas

autoCompactionMode: periodic
autoCompactionRetention: 1h
compactBeforeQuota: false  # drops newer history too if it would fill the quota
initialClusterToken: ""    # default: NAMESPACE/NAME
logLevel: info
extraArgs: []              # such as --quota-backend-bytes=4294967296
extraEnvVars: []
extraVolumes: []
extraVolumeMounts: []

# Fixed at installation.
persistence:
  enabled: true
  storageClass: ""         # "-" selects volumes without a class
  accessModes: [ReadWriteOnce]
  size: 8Gi

# For storage that ignores fsGroup: an init container, as root, gives the volume to runAsUser.
volumePermissions:
  enabled: false
  image: {}                # with the keys of image; needs chown. Default: busybox:1.37

service:
  type: ClusterIP
  port: 2379               # cannot change; parent charts read it
  nodePorts:
    clientPort: ""         # for the types NodePort and LoadBalancer. Default: any
  annotations: {}

# Only members may reach the peer port. By default there is a policy if peers have no TLS, and no other policy selects the pods.
networkPolicy:
  # enabled: true          # also with TLS, and closes all other ports but 2379 and 2381; false: no policy
  extraIngress: []         # further rules

serviceAccount:
  name: ""                 # an existing account, such as one with a role for S3

pdb:
  create: true             # one member at a time may be evicted

metrics:
  serviceMonitor:
    enabled: false
    interval: 30s
    labels: {}
  prometheusRule:
    enabled: false
    additionalLabels: {}
  dashboard:               # a ConfigMap for Grafana's sidecar
    enabled: false
    labels: {grafana_dashboard: "1"}

# A member sizes its buffers from the memory limit.
resources:
  requests: {cpu: 250m, memory: 1Gi}
  limits: {memory: 1Gi}

podAntiAffinityPreset: soft   # soft prefers separate nodes, hard requires them; both prefer separate zones
affinity: {}                  # replaces the preset
topologySpreadConstraints: []
nodeSelector: {}
tolerations: []
priorityClassName: ""
podLabels: {}
podAnnotations: {}

# For OpenShift: omits runAsUser, runAsGroup and fsGroup.
platformAssignsUser: false
# `enabled: false` omits a security context or a probe.
podSecurityContext:
  fsGroup: 2379
  fsGroupChangePolicy: OnRootMismatch
containerSecurityContext:
  runAsNonRoot: true
  runAsUser: 2379
  runAsGroup: 2379
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
  seccompProfile: {type: RuntimeDefault}

# The first two use /livez, which needs no quorum. The third uses /readyz.
startupProbe: {periodSeconds: 2, timeoutSeconds: 5, failureThreshold: 300}
livenessProbe: {periodSeconds: 10, timeoutSeconds: 10, failureThreshold: 6}
readinessProbe: {periodSeconds: 2, timeoutSeconds: 5, failureThreshold: 3}
