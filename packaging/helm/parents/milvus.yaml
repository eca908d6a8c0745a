# Values for Milvus's chart, with this chart as its etcd. See docs/guides/helm-migrate.md.
etcd:
  image: {registry: localhost, repository: etch, tag: ""}
