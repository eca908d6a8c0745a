apiVersion: v1
kind: ConfigMap
metadata: {name: application}
{{- if .Values.etcd.enabled }}
{{- $name := include "common.names.fullname" .Subcharts.etcd }}
data:
  endpoint: http://{{ $name }}.{{ .Release.Namespace }}.svc.{{ .Values.etcd.clusterDomain }}:{{ .Values.etcd.service.port }}
  secret: {{ $name }}
{{- end }}
