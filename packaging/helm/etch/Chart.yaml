apiVersion: v2
name: etch
description: An etcd-compatible cluster that bootstraps, scales and replaces its members by itself
version: 0.7.0
appVersion: 0.7.0
kubeVersion: ">=1.27.0-0"
