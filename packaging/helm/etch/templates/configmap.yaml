{{- $members := include "etch.members" (list . (include "etch.podCount" .)) }}
{{- with lookup "v1" "ConfigMap" .Release.Namespace (print (include "etch.name" .) "-cluster") }}
  {{- if not (hasPrefix (splitList "," $members | first) .data.ETCD_INITIAL_CLUSTER) }}
    {{- fail "auth.peer.secureTransport and clusterDomain cannot change: the members have stored their peer URLs" }}
  {{- end }}
{{- end }}
# Containers read this at each start. In the pod template, scaling would restart all members, and
# an emptied pod could bootstrap a second cluster from an outdated list.
apiVersion: v1
kind: ConfigMap
{{ include "etch.metadata" (list . "-cluster") }}
data: {{- include "etch.clusterVariables" . }}

{{- define "etch.clusterVariables" }}
  ETCD_INITIAL_CLUSTER: {{ include "etch.members" (list . (include "etch.podCount" .)) }}
  {{- if .Values.archive.url }}
  ETCD_ARCHIVE_RESTORE: {{ .Values.archive.restore }}
  {{- end }}
  {{- with .Values.archive.restoreTime }}
  ETCD_ARCHIVE_RESTORE_TIME: {{ quote . }}
  {{- end }}
  {{- with .Values.archive.restoreHistory }}
  ETCD_ARCHIVE_RESTORE_HISTORY: {{ quote . }}
  {{- end }}
  {{- if (.Values.startFromSnapshot).enabled }}
  ETCD_RESTORE_SNAPSHOT: {{ print "/snapshot/" .Values.startFromSnapshot.snapshotFilename | quote }}
  {{- end }}
  {{- with .Values.recoverFrom }}
  ETCD_RECOVER_FROM: {{ quote . }}
  {{- end }}
  {{- with .Values.setAside }}
  ETCD_SET_ASIDE: {{ join "," . | quote }}
  {{- end }}
  {{- if .Values.auth.rbac.resetPassword }}
  ETCD_ROOT_PASSWORD_RESET: "true"
  {{- end }}
{{- end }}
