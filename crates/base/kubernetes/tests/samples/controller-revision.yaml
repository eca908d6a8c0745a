apiVersion: apps/v1
data:
  "n":
  - 1
  - 1.5
  - null
  spec:
    template:
      $patch: replace
kind: ControllerRevision
metadata:
  name: r
revision: 3
