{{/* Names match Bitnami's chart, so that its claims and peer URLs stay valid. */}}
{{- define "etch.name" -}}
{{- $app := .Values.nameOverride | default "etcd" -}}
{{- .Values.fullnameOverride | default (ternary .Release.Name (print .Release.Name "-" $app) (contains $app .Release.Name)) -}}
{{- end }}

{{/* The domain under which each pod has a name. */}}
{{- define "etch.domain" -}}
{{ include "etch.name" . }}-headless.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "etch.serviceHost" -}}
{{ include "etch.name" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* Takes auth.client or auth.peer. */}}
{{- define "etch.scheme" -}}
{{ ternary "https" "http" .secureTransport }}
{{- end }}

{{- define "etch.podCount" -}}
{{ add .Values.replicaCount (.Values.retiringCount | default 0) }}
{{- end }}

{{/*
The value of --initial-cluster. Takes the root context and a number of pods.

Pods beyond replicaCount do not find their names, so they never join. Their URLs stay listed, so
that the others, if emptied, do not bootstrap a second cluster beside them.
*/}}
{{- define "etch.members" -}}
{{- $root := first . -}}
{{- range until (last . | int) -}}
  {{- $pod := printf "%s-%d" (include "etch.name" $root) . -}}
  {{- if . }},{{ end -}}
  {{- if ge . (int $root.Values.replicaCount) }}retiring-{{ end -}}
  {{ $pod }}={{ include "etch.scheme" $root.Values.auth.peer }}://{{ $pod }}.{{ include "etch.domain" $root }}:2380
{{- end -}}
{{- end }}

{{- define "etch.passwordSecret" -}}
{{ .Values.auth.rbac.existingSecret | default (include "etch.name" .) }}
{{- end }}

{{- define "etch.selector" -}}
app.kubernetes.io/name: {{ .Values.nameOverride | default "etcd" | quote }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/component: etcd
{{- end }}

{{/* Takes the root context, a suffix for the name, and any maps of further labels. */}}
{{- define "etch.metadata" -}}
{{- $root := first . -}}
{{- $labels := include "etch.selector" $root | fromYaml -}}
{{- range slice . 2 }}{{ $labels = merge $labels . }}{{ end -}}
metadata:
  name: {{ include "etch.name" $root }}{{ index . 1 }}
  namespace: {{ $root.Release.Namespace | quote }}
  labels: {{- toYaml $labels | nindent 4 }}
{{- end }}
