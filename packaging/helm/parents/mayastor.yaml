# Values for Mayastor's chart, with this chart as its etcd. See docs/guides/helm-migrate.md.
etcd:
  image: {registry: localhost, repository: etch, tag: ""}
  # Mayastor sets peer.secureTransport=false. For a new cluster, you can set both to true.
  auth:
    peer: {secureTransport: false}
  networkPolicy: {enabled: true}
