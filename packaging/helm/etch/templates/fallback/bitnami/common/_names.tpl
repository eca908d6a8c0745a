{{/*
APISIX finds the password's secret with this helper of Bitnami's library. All charts of a release
share their helpers, and the definition with the fewest directories wins. This file lies deep so
that a sibling's library, in charts/SIBLING/charts/common/templates, keeps its own.
*/}}
{{- define "common.names.fullname" -}}
{{- $values := dict "nameOverride" (.Values.nameOverride | default .Chart.Name) "fullnameOverride" .Values.fullnameOverride -}}
{{ include "etch.name" (dict "Release" .Release "Values" $values) | trunc 63 | trimSuffix "-" }}
{{- end }}
