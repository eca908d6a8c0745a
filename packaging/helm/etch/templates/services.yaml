apiVersion: v1
kind: Service
{{ include "etch.metadata" (list . "") }}
  annotations: {{ toJson .Values.service.annotations }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "etch.selector" . | nindent 4 }}
  ports:
    - name: client
      port: 2379
      {{- with and (ne .Values.service.type "ClusterIP") (.Values.service.nodePorts).clientPort }}
      nodePort: {{ . }}
      {{- end }}
---
apiVersion: v1
kind: Service
{{ include "etch.metadata" (list . "-headless") }}
spec:
  clusterIP: None
  # Members must find each other before any of them is ready.
  publishNotReadyAddresses: true
  selector: {{- include "etch.selector" . | nindent 4 }}
  ports:
    - {name: client, port: 2379}
    - {name: peer, port: 2380}
    - {name: metrics, port: 2381}
