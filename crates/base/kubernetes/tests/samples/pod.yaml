apiVersion: v1
kind: Pod
metadata:
  annotations:
    example.com/colon: 'a: b'
    example.com/empty: ""
    example.com/note: |
      two lines
      of text
    example.com/time: "10:30"
  creationTimestamp: "2026-02-28T23:59:59Z"
  generation: 2
  labels:
    app: web
    at: "2026-02-28"
    step-9: "1e3"
    step-10: "true"
  managedFields:
  - apiVersion: v1
    fieldsType: FieldsV1
    fieldsV1:
      f:metadata:
        f:labels:
          .: {}
          f:app: {}
      f:spec:
        k:{"containerPort":80,"protocol":"TCP"}: {}
    manager: kubectl
    operation: Update
    time: "2026-02-28T23:59:59Z"
  name: web-0
  namespace: shop
  uid: 5a3c9b1e-0000-4000-8000-000000000001
spec:
  containers:
  - command:
    - sh
    - -c
    - 'exec "$@" # go'
    - '-'
    env:
    - name: A
      value: "1"
    - name: B
      valueFrom:
        secretKeyRef:
          key: k
          name: s
          optional: false
    image: nginx:1.29
    livenessProbe:
      tcpSocket:
        port: 80
    name: web
    ports:
    - containerPort: 80
      protocol: TCP
    readinessProbe:
      httpGet:
        path: /
        port: http
      periodSeconds: 5
    resources:
      limits:
        cpu: 500m
        memory: 1Gi
  terminationGracePeriodSeconds: 0
  tolerations:
  - key: node.kubernetes.io/not-ready
    operator: Exists
    tolerationSeconds: 300
  volumes:
  - emptyDir:
      sizeLimit: 10Mi
    name: v
status:
  conditions:
  - lastProbeTime: null
    lastTransitionTime: "2026-03-01T00:00:00Z"
    status: "True"
    type: Ready
  phase: Running
  podIP: 10.0.0.7
