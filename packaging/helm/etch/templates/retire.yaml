{{- /*
Removes the members beyond replicaCount before their pods stop. A ConfigMap first overrides the
member list, so that a removed member that restarts stays out. Helm deletes it after the last hook,
also if one fails. The last hook writes the new list, so that the old one never applies again.
With retiringCount, the surplus pods keep running, and the job runs after they have the new list.

An upgrade runs it only when scaling down, so that others need no quorum. A rollback uses the hook
as it was stored, when the later size was unknown. So it always runs it, with all possible names.
*/}}
{{- $name := include "etch.name" . }}
{{- $count := int .Values.replicaCount }}
{{- $countMax := 9 }}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace $name | dig "spec" "replicas" 0 | int }}
{{- $endpoints := list }}
{{- range until $count }}
  {{- $endpoints = append $endpoints (printf "%s://%s-%d.%s:2379" (include "etch.scheme" $.Values.auth.client) $name . (include "etch.domain" $)) }}
{{- end }}
{{- $scalesDown := lt (include "etch.podCount" . | int) $running }}
{{- /* An interrupted Helm leaves the ConfigMap behind. Running it as a hook again deletes it. */}}
{{- $leftOver := lookup "v1" "ConfigMap" .Release.Namespace (print $name "-retire") }}
{{- /* Argo CD and `helm template` must not see these hooks. A lookup of a list tells them from Helm, which may always list secrets. */}}
{{- if or $running (lookup "v1" "Secret" .Release.Namespace "") }}
---
apiVersion: v1
kind: ConfigMap
{{ include "etch.metadata" (list . "-retire") }}
  annotations:
    helm.sh/hook: pre-rollback{{ if or $scalesDown $leftOver }},pre-install,pre-upgrade{{ end }}
    helm.sh/hook-weight: "-1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
data:
  ETCD_INITIAL_CLUSTER: {{ include "etch.members" (list . (ternary $running $countMax $scalesDown)) }}
---
apiVersion: v1
kind: ConfigMap
{{ include "etch.metadata" (list . "-cluster" (dict "app.kubernetes.io/managed-by" .Release.Service)) }}
  annotations:
    helm.sh/hook: pre-rollback{{ if $scalesDown }},pre-upgrade{{ end }}
    helm.sh/hook-weight: "1000"
    meta.helm.sh/release-name: {{ quote .Release.Name }}
    meta.helm.sh/release-namespace: {{ quote .Release.Namespace }}
data: {{- include "etch.clusterVariables" . }}
{{- end }}
{{- if lt $count $countMax }}
---
apiVersion: batch/v1
kind: Job
{{ include "etch.metadata" (list . "-retire") }}
  annotations:
    helm.sh/hook: pre-rollback{{ if $scalesDown }},pre-upgrade{{ end }}{{ if .Values.retiringCount }},post-upgrade,post-rollback{{ end }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 1
  # Less than Helm's default timeout, so that no member is removed after Helm has given up.
  activeDeadlineSeconds: 240
  template:
    metadata:
      labels: {{ merge (dict "app.kubernetes.io/component" "retire") (include "etch.selector" . | fromYaml) .Values.podLabels | toJson }}
      annotations: {{ toJson .Values.podAnnotations }}
    spec:
      {{- include "etch.pod" . | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: retire
          {{- include "etch.container" . | nindent 10 }}
          # Only the image's own user may enter its working directory.
          workingDir: /
          command: [etcdctl, member, retire, --command-timeout=30s]
          args:
            {{- range untilStep $count $countMax 1 | reverse }}
            - {{ $name }}-{{ . }}
            {{- end }}
          env:
            - {name: ETCDCTL_ENDPOINTS, value: {{ join "," $endpoints | quote }}}
            {{- include "etch.etcdctlCredentials" . | indent 12 }}
          resources:
            requests: {cpu: 10m, memory: 64Mi}
            limits: {cpu: 500m, memory: 64Mi}
      {{- with include "etch.credentialFiles" . }}
          volumeMounts:
            - {name: secrets, mountPath: /etc/etcd, readOnly: true}
      volumes:
        - name: secrets
          projected:
            defaultMode: 0440
            sources: {{- trim . | nindent 14 }}
      {{- end }}
{{- end }}
