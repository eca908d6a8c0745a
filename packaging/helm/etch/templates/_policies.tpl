{{/*
Takes the root context and NetworkPolicies. Not empty if only policies other than the chart's restrict who reaches
the members. Once the chart's is installed, peers and clients may depend on what it admits.
*/}}
{{- define "etch.isIsolated" -}}
{{- $root := first . -}}
{{- $labels := merge (include "etch.selector" $root | fromYaml) ($root.Values.podLabels | default dict) -}}
{{- $isSelected := false -}}
{{- $isInstalled := false -}}
{{- range last . -}}
  {{- if eq .metadata.name (include "etch.name" $root) -}}
    {{- $isInstalled = true -}}
  {{- else if has "Ingress" .spec.policyTypes -}}
    {{- $isSelected = or $isSelected (include "etch.selects" (list (.spec.podSelector | default dict) $labels)) -}}
  {{- end -}}
{{- end -}}
{{- if and $isSelected (not $isInstalled) }}true{{ end -}}
{{- end }}

{{/* Takes a label selector and labels. Not empty if the labels meet all of its requirements. */}}
{{- define "etch.selects" -}}
{{- $labels := last . -}}
{{- $requirements := (first .).matchExpressions | default list -}}
{{- range $key, $value := (first .).matchLabels -}}
  {{- $requirements = append $requirements (dict "key" $key "operator" "In" "values" (list $value)) -}}
{{- end -}}

{{- $isSelected := true -}}
{{- range $requirements -}}
  {{- $exists := hasKey $labels .key -}}
  {{- $isIn := and $exists (has (get $labels .key | toString) (.values | default list)) -}}
  {{- $isMet := get (dict "In" $isIn "NotIn" (not $isIn) "Exists" $exists "DoesNotExist" (not $exists)) .operator -}}
  {{- $isSelected = and $isSelected $isMet -}}
{{- end -}}
{{- if $isSelected }}true{{ end -}}
{{- end }}
