{{/*
Fails if the rolling update would cost the quorum. Takes the root context, the running StatefulSet,
and the checksum of the new pod template. See docs/decisions/0082-updates-keep-the-quorum.md.
*/}}
{{- define "etch.checkUpdate" -}}
{{- $root := first . -}}
{{- $running := index . 1 -}}
{{- $isRolling := eq (dig "spec" "updateStrategy" "type" "" $running) "RollingUpdate" -}}
{{- $isDegraded := lt (dig "status" "readyReplicas" 0 $running | int) (dig "spec" "replicas" 0 $running | int) -}}
{{- if and $isRolling $isDegraded -}}
  {{- $pods := list -}}
  {{- range until (int $root.Values.replicaCount) -}}
    {{- $pods = append $pods (lookup "v1" "Pod" $root.Release.Namespace (printf "%s-%d" $running.metadata.name .)) -}}
  {{- end -}}
  {{- include "etch.checkRestarts" (list $root $pods (last .)) -}}
{{- end -}}
{{- end }}

{{/*
Takes the root context, the pods in the order of their numbers, and the checksum.

Before it restarts a pod, the controller waits only for those with higher numbers. Without a quorum,
no pod is ready, so this refuses nothing.
*/}}
{{- define "etch.checkRestarts" -}}
{{- $name := include "etch.name" (first .) -}}
{{- $pods := index . 1 -}}
{{- $checksum := last . -}}
{{- $mayFail := div (sub (len $pods) 1) 2 -}}

{{- $down := list -}}
{{- range $number, $pod := $pods -}}
  {{- $isReady := false -}}
  {{- range dig "status" "conditions" list $pod -}}
    {{- if eq .type "Ready" }}{{ $isReady = eq .status "True" }}{{ end -}}
  {{- end -}}
  {{- $isStopping := dig "metadata" "deletionTimestamp" "" $pod -}}
  {{- $isOutdated := ne (dig "metadata" "annotations" "etch/template" "" $pod) $checksum -}}

  {{- if or (not $isReady) $isStopping -}}
    {{- $down = append $down (printf "%s-%d" $name $number) -}}
  {{- else if and $isOutdated $down (ge (len $down) $mayFail) -}}
    {{- $problem := printf "%s is not ready, so this upgrade would cost the quorum by restarting %s-%d." (first $down) $name $number -}}
    {{- fail (print $problem " Wait until it is ready. If it needs this upgrade, see \"Upgrade while a member is down\" in docs/guides/helm.md") -}}
  {{- end -}}
{{- end -}}
{{- end }}
