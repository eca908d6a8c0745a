{{- $selector := include "etch.selector" . | fromYaml }}
{{- $labels := merge (dict) $selector .Values.podLabels }}
{{- /* The annotation restarts the members, which is when they reset the password. */}}
{{- $annotations := merge (and .Values.auth.rbac.resetPassword (dict "etch/reset-password" "true") | default dict) (.Values.podAnnotations | default dict) }}
{{- $spec := include "etch.memberSpec" . }}
{{- /* The checksum tells a later upgrade which pods it would restart. */}}
{{- $checksum := list $labels $annotations (fromYaml $spec) | toJson | sha256sum }}
{{- include "etch.checkUpdate" (list . (lookup "apps/v1" "StatefulSet" .Release.Namespace (include "etch.name" .)) $checksum) -}}
apiVersion: apps/v1
kind: StatefulSet
{{ include "etch.metadata" (list . "") }}
spec:
  serviceName: {{ include "etch.name" . }}-headless
  replicas: {{ include "etch.podCount" . }}
  # No member is ready until all have started once.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{ toJson $selector }}
  template:
    metadata:
      labels: {{ toJson $labels }}
      annotations: {{ merge (dict "etch/template" $checksum) $annotations | toJson }}
    spec: {{- $spec }}
  {{- if .Values.persistence.enabled }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: {{ toJson .Values.persistence.accessModes }}
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ ternary "" . (eq . "-") | quote }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.persistence.size }}}
  {{- end }}

{{- define "etch.memberSpec" }}
{{- $name := include "etch.name" . }}
{{- $domain := include "etch.domain" . }}
{{- $selector := include "etch.selector" . | fromYaml }}
{{- $auth := .Values.auth }}
{{- $archive := .Values.archive }}
{{- $clientScheme := include "etch.scheme" $auth.client }}
{{- $peerScheme := include "etch.scheme" $auth.peer }}
      {{- include "etch.pod" . | nindent 6 }}
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints: {{ toJson . }}
      {{- end }}
      affinity:
        {{- with .Values.affinity }}
        {{- toYaml . | nindent 8 }}
        {{- else }}
        podAntiAffinity:
          {{- if eq .Values.podAntiAffinityPreset "hard" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {{ toJson $selector }}}}
          {{- end }}
          preferredDuringSchedulingIgnoredDuringExecution:
            {{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
            - weight: 100
              podAffinityTerm: {topologyKey: {{ . }}, labelSelector: {matchLabels: {{ toJson $selector }}}}
            {{- end }}
        {{- end }}
      {{- if (.Values.volumePermissions).enabled }}
      {{- $owner := include "etch.securityContext" (list . .Values.containerSecurityContext) | fromJson }}
      {{- $user := required "volumePermissions needs containerSecurityContext.runAsUser, and no platformAssignsUser" $owner.runAsUser }}
      {{- $busybox := dict "registry" "" "repository" "busybox" "tag" "1.37" "pullPolicy" "IfNotPresent" }}
      initContainers:
        - name: volume-permissions
          {{- include "etch.image" (mergeOverwrite $busybox (.Values.volumePermissions.image | default dict)) | nindent 10 }}
          command: [chown, -hR, "{{ int $user }}", /var/lib/etcd]
          securityContext:
            runAsUser: 0
            runAsNonRoot: false
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL], add: [CHOWN, DAC_OVERRIDE]}
            seccompProfile: {type: RuntimeDefault}
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/etcd}
      {{- end }}
      containers:
        - name: etcd
          {{- include "etch.container" . | nindent 10 }}
          command: [etcd]
          args:
            - --name=$(POD)
            - --data-dir=/var/lib/etcd/data
            - --initial-cluster-state=auto
            - --initial-cluster-token={{ .Values.initialClusterToken | default (print .Release.Namespace "/" $name) }}
            - --initial-advertise-peer-urls={{ $peerScheme }}://$(POD).{{ $domain }}:2380
            - --advertise-client-urls={{ $clientScheme }}://$(POD).{{ $domain }}:2379
            - --listen-peer-urls={{ $peerScheme }}://0.0.0.0:2380
            - --listen-client-urls={{ $clientScheme }}://0.0.0.0:2379
            - --listen-metrics-urls=http://0.0.0.0:2381
            - --auto-compaction-mode={{ .Values.autoCompactionMode }}
            - --auto-compaction-retention={{ .Values.autoCompactionRetention }}
            {{- if .Values.compactBeforeQuota }}
            - --compact-before-quota
            {{- end }}
            - --log-level={{ .Values.logLevel }}
            - --enable-v2=false
            {{- if $auth.peer.secureTransport }}
            - --peer-cert-file=/etc/etcd/peer/tls.crt
            - --peer-key-file=/etc/etcd/peer/tls.key
            - --peer-trusted-ca-file=/etc/etcd/peer/ca.crt
            - --peer-client-cert-auth
            # DNS lags behind a pod's address, so check the certificate for a member's name instead.
            # All members share one certificate. This also rejects clients of the same CA.
            - --peer-skip-client-san-verification
            - --peer-cert-allowed-hostname={{ $name }}-0.{{ $domain }}
            {{- else }}
            - --join-secret-file=/etc/etcd/join-secret
            {{- end }}
            {{- if $auth.client.secureTransport }}
            - --cert-file=/etc/etcd/client/tls.crt
            - --key-file=/etc/etcd/client/tls.key
            {{- end }}
            {{- if $auth.client.enableAuthentication }}
            - --trusted-ca-file=/etc/etcd/client/ca.crt
            - --client-cert-auth
            {{- end }}
            {{- if $auth.rbac.create }}
            - --root-password-file=/etc/etcd/root-password
            {{- end }}
            {{- if $archive.url }}
            - --archive-url={{ $archive.url }}
            - --archive-interval={{ $archive.interval }}
            - --archive-retention={{ $archive.retention }}
            {{- with $archive.recipient }}
            - --archive-recipient={{ . }}
            {{- end }}
            {{- if $archive.identitySecret }}
            - --archive-identity-file=/etc/etcd/archive-identity
            {{- end }}
            {{- end }}
            {{- range .Values.extraArgs }}
            - {{ quote . }}
            {{- end }}
          envFrom:
            - configMapRef: {name: {{ $name }}-cluster}
            # Exists only while the hook removes members.
            - configMapRef: {name: {{ $name }}-retire, optional: true}
            {{- with $archive.credentialsSecret }}
            - secretRef: {name: {{ . }}}
            {{- end }}
          env:
            - name: POD
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            # For `kubectl exec POD -- etcdctl`.
            - {name: ETCDCTL_ENDPOINTS, value: "{{ $clientScheme }}://$(POD).{{ $domain }}:2379"}
            {{- include "etch.etcdctlCredentials" . | indent 12 }}
            {{- range .Values.extraEnvVars }}
            - {{ toJson . }}
            {{- end }}
          ports:
            - {name: client, containerPort: 2379}
            - {name: peer, containerPort: 2380}
            - {name: metrics, containerPort: 2381}
          {{- range $probe, $path := dict "startupProbe" "/livez" "livenessProbe" "/livez" "readinessProbe" "/readyz" }}
          {{- with get $.Values $probe }}
          {{- if dig "enabled" true . }}
          {{ $probe }}:
            httpGet: {path: {{ $path }}, port: metrics}
            {{- with omit . "enabled" }}{{ toYaml . | nindent 12 }}{{ end }}
          {{- end }}
          {{- end }}
          {{- end }}
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/etcd}
            - {name: secrets, mountPath: /etc/etcd, readOnly: true}
            {{- if $archive.existingClaim }}
            - {name: archive, mountPath: /archive}
            {{- end }}
            {{- if (.Values.startFromSnapshot).enabled }}
            - {name: snapshot, mountPath: /snapshot, readOnly: true}
            {{- end }}
            {{- range .Values.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
      volumes:
        - name: secrets
          projected:
            defaultMode: 0440
            sources:
              {{- if $auth.peer.secureTransport }}
              {{- include "etch.certificateFiles" (list . "peer") | nindent 14 }}
              {{- else }}
              - secret:
                  name: {{ $auth.peer.existingJoinSecret | default (print $name "-join") }}
                  items: [{key: join-secret, path: join-secret}]
              {{- end }}
              {{- include "etch.credentialFiles" . | indent 14 }}
              {{- with $archive.identitySecret }}
              - secret:
                  name: {{ . }}
                  items: [{key: key.txt, path: archive-identity}]
              {{- end }}
        {{- with $archive.existingClaim }}
        - {name: archive, persistentVolumeClaim: {claimName: {{ . }}}}
        {{- end }}
        {{- if (.Values.startFromSnapshot).enabled }}
        - {name: snapshot, persistentVolumeClaim: {claimName: {{ quote .Values.startFromSnapshot.existingClaim }}}}
        {{- end }}
        {{- range .Values.extraVolumes }}
        - {{ toJson . }}
        {{- end }}
        {{- if not .Values.persistence.enabled }}
        - {name: data, emptyDir: {}}
        {{- end }}
{{- end }}
