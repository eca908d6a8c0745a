apiVersion: v2
name: parent
description: A stand-in for the charts that have etcd as a dependency
version: 1.0.0
dependencies:
  - {name: etch, alias: etcd, version: "*", condition: etcd.enabled}
