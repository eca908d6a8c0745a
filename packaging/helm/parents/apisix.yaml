# Values for APISIX's chart, with this chart as its etcd. See docs/guides/helm-migrate.md.
etcd:
  image: {registry: localhost, repository: etch, tag: ""}
  # APISIX turns this off, and the image's default user is root.
  containerSecurityContext: {enabled: true}
