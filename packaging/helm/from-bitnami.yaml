# Values for volumes that Bitnami's chart wrote with its defaults. See docs/guides/helm-migrate.md.
auth:
  peer:
    secureTransport: false   # the members have stored http URLs
  rbac:
    create: false            # leaves auth as it is in the data
autoCompactionRetention: "0"
# The owner of the files.
podSecurityContext: {fsGroup: 1001}
containerSecurityContext: {runAsUser: 1001, runAsGroup: 1001}
