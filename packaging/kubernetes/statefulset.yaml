# Three members with TLS. docs/guides/kubernetes.md says how to make the image and the secret.
apiVersion: v1
kind: Service
metadata:
  name: etcd
spec:
  clusterIP: None
  # Members must find each other before any of them is ready.
  publishNotReadyAddresses: true
  selector: {app: etcd}
  ports:
    - {name: client, port: 2379}
    - {name: peer, port: 2380}
---
# Containers read this at each start, so an emptied pod never starts with an outdated list.
apiVersion: v1
kind: ConfigMap
metadata:
  name: etcd-cluster
data:
  ETCD_INITIAL_CLUSTER: etcd-0=https://etcd-0.etcd:2380,etcd-1=https://etcd-1.etcd:2380,etcd-2=https://etcd-2.etcd:2380
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: etcd
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: etcd}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: etcd
spec:
  serviceName: etcd
  replicas: 3
  # No member is ready until all have started once.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: etcd}
  template:
    metadata:
      labels: {app: etcd}
    spec:
      automountServiceAccountToken: false
      # A service whose name begins with "etcd" would otherwise set ETCD_ variables.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 2379
        runAsGroup: 2379
        fsGroup: 2379
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app: etcd}
      containers:
        - name: etcd
          image: registry.example.com/etch/etcd:3.7.1-etch.VERSION
          command:
            - etcd
            - --name=$(POD)
            - --data-dir=/var/lib/etcd/data
            - --initial-cluster-state=auto
            - --initial-cluster-token=$(NAMESPACE)
            - --initial-advertise-peer-urls=https://$(POD).etcd:2380
            - --advertise-client-urls=https://$(POD).etcd.$(NAMESPACE).svc:2379
            - --listen-peer-urls=https://0.0.0.0:2380
            - --listen-client-urls=https://0.0.0.0:2379
            - --listen-metrics-urls=http://0.0.0.0:2381
            - --cert-file=/etc/etcd/member.pem
            - --key-file=/etc/etcd/member.key
            - --trusted-ca-file=/etc/etcd/ca.pem
            - --client-cert-auth
            - --peer-cert-file=/etc/etcd/member.pem
            - --peer-key-file=/etc/etcd/member.key
            - --peer-trusted-ca-file=/etc/etcd/ca.pem
            - --peer-client-cert-auth
            - --peer-cert-allowed-cn=member
            # DNS lags behind a pod's address.
            - --peer-skip-client-san-verification
            - --auto-compaction-retention=1h
          envFrom:
            - configMapRef: {name: etcd-cluster}
          env:
            - name: POD
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            - name: NAMESPACE
              valueFrom:
                fieldRef: {fieldPath: metadata.namespace}
            # For `kubectl exec etcd-0 -- etcdctl`.
            - {name: ETCDCTL_ENDPOINTS, value: "https://127.0.0.1:2379"}
            - {name: ETCDCTL_CACERT, value: /etc/etcd/ca.pem}
            - {name: ETCDCTL_CERT, value: /etc/etcd/member.pem}
            - {name: ETCDCTL_KEY, value: /etc/etcd/member.key}
          ports:
            - {name: client, containerPort: 2379}
            - {name: peer, containerPort: 2380}
            - {name: metrics, containerPort: 2381}
          startupProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 5
            failureThreshold: 60
          # /livez needs no quorum, so a member is not restarted because the others are down.
          livenessProbe:
            httpGet: {path: /livez, port: metrics}
            timeoutSeconds: 10
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            requests: {cpu: 250m, memory: 1Gi}
            limits: {memory: 1Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/etcd}
            - {name: tls, mountPath: /etc/etcd, readOnly: true}
      volumes:
        - name: tls
          secret: {secretName: etcd-tls, defaultMode: 0440}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 8Gi}
