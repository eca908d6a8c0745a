{{- if not .Values.etcd.enabled }}
# Go's etcd with the names, URLs, user and data directory of a release "etcd" of Bitnami's chart.
apiVersion: v1
kind: Service
metadata: {name: etcd-headless}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: go-etcd}
  ports: [{port: 2380}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: etcd}
spec:
  serviceName: etcd-headless
  replicas: 3
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: go-etcd}}
  template:
    metadata: {labels: {app: go-etcd}}
    spec:
      securityContext: {runAsUser: 1001, runAsGroup: 1001, fsGroup: 1001}
      containers:
        - name: etcd
          image: localhost/go-etcd:1
          command:
            - etcd
            - --name=$(POD)
            - --data-dir=/bitnami/etcd/data
            - --initial-cluster=etcd-0=http://etcd-0.$(DOMAIN):2380,etcd-1=http://etcd-1.$(DOMAIN):2380,etcd-2=http://etcd-2.$(DOMAIN):2380
            - --initial-cluster-token=etcd-cluster-k8s
            - --initial-advertise-peer-urls=http://$(POD).$(DOMAIN):2380
            - --advertise-client-urls=http://$(POD).$(DOMAIN):2379
            - --listen-peer-urls=http://0.0.0.0:2380
            - --listen-client-urls=http://0.0.0.0:2379
            - --bcrypt-cost=4
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: DOMAIN, value: etcd-headless.bitnami.svc.cluster.local}
          volumeMounts: [{name: data, mountPath: /bitnami/etcd}]
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 8Gi}}}
{{- end }}
