{{/* What the members and the hook have in common. */}}

{{- define "etch.pod" -}}
automountServiceAccountToken: false
{{- /* A service whose name begins with "etcd" would otherwise set ETCD_ variables. */}}
enableServiceLinks: false
securityContext: {{ include "etch.securityContext" (list . .Values.podSecurityContext) }}
{{- range $field, $value := pick .Values "nodeSelector" "tolerations" "priorityClassName" }}
{{- with $value }}
{{ $field }}: {{ toJson . }}
{{- end }}
{{- end }}
{{- with .Values.serviceAccount.name }}
serviceAccountName: {{ quote . }}
{{- end }}
{{- $pullSecrets := list }}
{{- $global := (.Values.global).imagePullSecrets }}
{{- $inherited := kindIs "slice" $global | ternary $global list }}
{{- range list .Values.image.pullSecrets $inherited ((.Values.volumePermissions).image).pullSecrets }}
  {{- range . }}{{ $pullSecrets = append $pullSecrets (and (kindIs "map" .) .name | default .) }}{{ end }}
{{- end }}
{{- with uniq $pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- end }}

{{- define "etch.container" -}}
{{ include "etch.image" (merge (dict) .Values.image (dict "tag" .Chart.AppVersion)) }}
securityContext: {{ include "etch.securityContext" (list . .Values.containerSecurityContext) }}
terminationMessagePolicy: FallbackToLogsOnError
{{- end }}

{{- define "etch.image" -}}
image: {{ list .registry .repository | compact | join "/" }}{{ if .digest }}@{{ .digest }}{{ else }}:{{ .tag }}{{ end }}
imagePullPolicy: {{ .pullPolicy }}
{{- end }}

{{/* Takes the root context, and the security context of the pod or the container. */}}
{{- define "etch.securityContext" -}}
{{- $context := last . | default dict -}}
{{- if (first .).Values.platformAssignsUser }}{{ $context = omit $context "runAsUser" "runAsGroup" "fsGroup" }}{{ end -}}
{{ dig "enabled" true $context | ternary (omit $context "enabled") dict | toJson }}
{{- end }}

{{- define "etch.etcdctlCredentials" -}}
{{- if .Values.auth.client.secureTransport }}
- {name: ETCDCTL_CACERT, value: /etc/etcd/client/ca.crt}
{{- end }}
{{- if .Values.auth.client.enableAuthentication }}
- {name: ETCDCTL_CERT, value: /etc/etcd/client/tls.crt}
- {name: ETCDCTL_KEY, value: /etc/etcd/client/tls.key}
{{- end }}
{{- if .Values.auth.rbac.create }}
- {name: ETCDCTL_USER, value: root}
- {name: ETCDCTL_PASSWORD_FILE, value: /etc/etcd/root-password}
{{- end }}
{{- end }}

{{/* The sources of a projected volume that both the server and etcdctl read. */}}
{{- define "etch.credentialFiles" -}}
{{- if .Values.auth.client.secureTransport }}
{{ include "etch.certificateFiles" (list . "client") }}
{{- end }}
{{- if .Values.auth.rbac.create }}
- secret:
    name: {{ include "etch.passwordSecret" . }}
    items: [{key: {{ .Values.auth.rbac.existingSecretPasswordKey }}, path: root-password}]
{{- end }}
{{- end }}

{{/* A source of a projected volume. Takes the root context, and "client" or "peer". */}}
{{- define "etch.certificateFiles" -}}
{{- $side := last . -}}
{{- $tls := get (first .).Values.auth $side -}}
{{- $isOwn := not (empty $tls.existingSecret) -}}
- secret:
    name: {{ $tls.existingSecret | default (printf "%s-%s-tls" (include "etch.name" (first .)) $side) }}
    items:
      - {key: {{ ternary $tls.certFilename "tls.crt" $isOwn }}, path: {{ $side }}/tls.crt}
      - {key: {{ ternary $tls.certKeyFilename "tls.key" $isOwn }}, path: {{ $side }}/tls.key}
      - {key: {{ ternary $tls.caFilename "ca.crt" $isOwn }}, path: {{ $side }}/ca.crt}
{{- end }}
