# Further values for a parent whose volumes Bitnami's chart wrote. See docs/guides/helm-migrate.md.
etcd:
  auth:
    peer: {secureTransport: false}   # the members have stored http URLs
  networkPolicy: {enabled: true}
  # The owner of the files.
  podSecurityContext: {fsGroup: 1001}
  containerSecurityContext: {runAsUser: 1001, runAsGroup: 1001}
