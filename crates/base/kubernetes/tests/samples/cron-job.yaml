apiVersion: batch/v1
kind: CronJob
metadata:
  name: j
spec:
  jobTemplate:
    metadata: {}
    spec:
      template:
        metadata: {}
        spec:
          containers: null
  schedule: '*/5 * * * *'
  suspend: true
status: {}
