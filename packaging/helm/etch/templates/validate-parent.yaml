{{- /* Values that parent charts set for Bitnami's chart, or read themselves, must agree with what this chart does. */}}
{{- $name := include "etch.name" . }}
{{- $auth := .Values.auth }}
{{- if has .Values.image.repository (list "bitnami/etcd" "bitnamilegacy/etcd" "milvusdb/etcd") }}
  {{- fail (printf "%s is not an image of etch: set image.registry, image.repository and image.tag" .Values.image.repository) }}
{{- end }}

{{- range list
  (list "auth.tls.enabled" ($auth.tls).enabled "auth.client.secureTransport" $auth.client.secureTransport)
  (list "client.secureTransport" (.Values.client).secureTransport "auth.client.secureTransport" $auth.client.secureTransport)
  (list "peer.secureTransport" (.Values.peer).secureTransport "auth.peer.secureTransport" $auth.peer.secureTransport)
  (list "auth.rbac.enabled" $auth.rbac.enabled "auth.rbac.create" $auth.rbac.create)
}}
  {{- if and (kindIs "bool" (index . 1)) (ne (index . 1) (index . 3)) }}
    {{- fail (printf "%s and %s must be equal" (index . 0) (index . 2)) }}
  {{- end }}
{{- end }}
{{- if and (hasKey $auth.rbac "allowNoneAuthentication") (eq $auth.rbac.allowNoneAuthentication $auth.rbac.create) }}
  {{- fail "auth.rbac.allowNoneAuthentication must be the opposite of auth.rbac.create" }}
{{- end }}
{{- with .Values.persistence }}
  {{- if and .accessMode (not (has .accessMode .accessModes)) }}
    {{- fail "persistence.accessMode must be one of persistence.accessModes" }}
  {{- end }}
{{- end }}

{{- /* Each parent computes the address itself. It is recognised by a value that only it reads. */}}
{{- $expected := $name }}
{{- if .Values.name }}
  {{- /* Milvus */}}
  {{- $expected = include "etch.name" (dict "Release" .Release "Values" (dict "nameOverride" .Values.name)) }}
{{- else if .Values.localpvScConfig }}
  {{- /* Mayastor */}}
  {{- $expected = print .Release.Name "-etcd" }}
{{- else if .Values.prefix }}
  {{- /* APISIX */}}
  {{- $expected = .Values.fullnameOverride | default (print .Release.Name "-etcd") }}
  {{- if or (ne (include "etch.passwordSecret" .) $name) (ne $auth.rbac.existingSecretPasswordKey "etcd-root-password") }}
    {{- fail (printf "the parent chart reads the key etcd-root-password of the secret %s: use these names in auth.rbac" $name) }}
  {{- end }}
{{- end }}
{{- if ne $name $expected }}
  {{- fail (printf "the parent chart connects to %s, not %s: set fullnameOverride=%s" $expected $name $expected) }}
{{- end }}
