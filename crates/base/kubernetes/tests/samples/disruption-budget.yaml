apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: b
spec:
  maxUnavailable: 50%
status:
  currentHealthy: 0
  desiredHealthy: 0
  disruptedPods:
    p: "2026-03-01T00:00:00Z"
  disruptionsAllowed: 0
  expectedPods: 0
