apiVersion: v1
data:
  empty: ""
  k: AP8=
kind: Secret
metadata:
  name: s
type: Opaque
