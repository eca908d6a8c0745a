{{- $policy := .Values.networkPolicy | default dict }}
{{- $isChosen := kindIs "bool" $policy.enabled }}
{{- /* Without TLS, any pod that reaches the peer port can act as a member. */}}
{{- if ternary $policy.enabled (not .Values.auth.peer.secureTransport) $isChosen }}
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
