{{/* Takes the root context and NetworkPolicies. Not empty if one, other than the chart's, restricts who reaches the members. */}}
{{- define "etch.isIsolated" -}}
{{- $root := first . -}}
{{- $labels := merge (include "etch.selector" $root | fromYaml) ($root.Values.podLabels | default dict) -}}
{{- range last . -}}
  {{- if and (ne .metadata.name (include "etch.name" $root)) (has "Ingress" .spec.policyTypes) -}}
    {{- include "etch.selects" (list (.spec.podSelector | default dict) $labels) -}}
  {{- end -}}
{{- end -}}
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
