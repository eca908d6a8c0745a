apiVersion: coordination.k8s.io/v1
kind: Lease
metadata:
  name: scheduler
  namespace: kube-system
spec:
  holderIdentity: node-1_x
  leaseDurationSeconds: 15
  renewTime: "2026-03-01T01:02:03.004005Z"
