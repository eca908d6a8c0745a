{{- $policy := .Values.networkPolicy | default dict }}
{{- $isChosen := kindIs "bool" $policy.enabled }}
{{- $isEnabled := $policy.enabled }}
{{- /*
Without TLS, any pod that reaches the peer port can act as a member. But policies only add up: if
another one selects the pods, this one would close nothing, and would open the client port to all.
*/}}
{{- if not (or $isChosen .Values.auth.peer.secureTransport) }}
  {{- $policies := (lookup "networking.k8s.io/v1" "NetworkPolicy" .Release.Namespace "").items }}
  {{- $isEnabled = not (include "etch.isIsolated" (list . $policies)) }}
{{- end }}
{{- if $isEnabled }}
{{- $members := dict "matchLabels" (include "etch.selector" . | fromYaml) | toJson }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
{{ include "etch.metadata" (list . "") }}
spec:
  podSelector: {{ $members }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 2379}, {port: 2381}]
    {{- if not $isChosen }}
    # Listeners from extraArgs and injected sidecars stay reachable. The rule above is for plugins without endPort.
    - ports: [{port: 1, endPort: 2378}, {port: 2382, endPort: 65535}, {protocol: UDP}]
    {{- end }}
    - ports: [{port: 2380}]
      from: [{podSelector: {{ $members }}}]
    {{- range $policy.extraIngress }}
    - {{ toJson . }}
    {{- end }}
{{- end }}
