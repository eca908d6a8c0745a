{{- /* Rules that involve several values. values.schema.json checks single ones. */}}
{{- if gt (len (include "etch.name" .)) 52 }}
  {{- fail "the StatefulSet's name is longer than 52 characters: set fullnameOverride" }}
{{- end }}
{{- range $side, $tls := pick .Values.auth "client" "peer" }}
  {{- if and $tls.existingSecret $tls.issuerRef }}
    {{- fail (printf "auth.%s: set existingSecret or issuerRef, not both" $side) }}
  {{- else if and (or $tls.existingSecret $tls.issuerRef) (not $tls.secureTransport) }}
    {{- fail (printf "auth.%s: a certificate needs secureTransport=true" $side) }}
  {{- else if and $tls.enableAuthentication (not (or $tls.existingSecret $tls.issuerRef)) }}
    {{- fail "auth.client.enableAuthentication needs existingSecret or issuerRef: the generated CA cannot issue client certificates" }}
  {{- end }}
{{- end }}
{{- if and (eq .Values.autoCompactionMode "revision") (not (regexMatch "^[0-9]+$" (toString .Values.autoCompactionRetention))) }}
  {{- fail "autoCompactionMode=revision needs a number of revisions in autoCompactionRetention" }}
{{- end }}
{{- with .Values.auth.rbac }}
  {{- if and (or .rootPassword .existingSecret .resetPassword) (not .create) }}
    {{- fail "a root password needs auth.rbac.create=true" }}
  {{- end }}
{{- end }}
{{- with .Values.archive }}
  {{- $restore := or (and (eq .restore "auto") "restore=auto") (and .restoreTime "restoreTime") (and .restoreHistory "restoreHistory") }}
  {{- if and $restore (not .url) }}
    {{- fail (printf "archive.%s needs archive.url" $restore) }}
  {{- else if and $restore .recipient (not .identitySecret) }}
    {{- fail (printf "archive.%s needs archive.identitySecret for an encrypted archive" $restore) }}
  {{- else if and .restoreTime (toDate "2006-01-02T15:04:05Z07:00" .restoreTime).IsZero }}
    {{- fail (printf "archive.restoreTime: %s is not a valid time" .restoreTime) }}
  {{- else if and (hasPrefix "file:" .url) (not (or .existingClaim $.Values.extraVolumeMounts)) }}
    {{- fail "an archive in a directory needs archive.existingClaim" }}
  {{- end }}
{{- end }}
{{- $snapshot := .Values.startFromSnapshot | default dict }}
{{- $selectsFromArchive := or .Values.archive.restoreTime .Values.archive.restoreHistory }}
{{- if and (or $snapshot.existingClaim $snapshot.snapshotFilename) (not (hasKey $snapshot "enabled")) }}
  {{- fail "set startFromSnapshot.enabled: true restores the snapshot, false ignores it" }}
{{- else if and $snapshot.enabled (not (and $snapshot.existingClaim $snapshot.snapshotFilename)) }}
  {{- fail "startFromSnapshot needs existingClaim and snapshotFilename" }}
{{- else if and $snapshot.enabled $selectsFromArchive }}
  {{- fail "set startFromSnapshot, or archive.restoreTime and archive.restoreHistory, not both" }}
{{- else if and $snapshot.enabled (eq $snapshot.existingClaim .Values.archive.existingClaim) }}
  {{- fail "startFromSnapshot and archive need separate claims" }}
{{- end }}
{{- if gt (include "etch.podCount" . | int) 9 }}
  {{- fail "replicaCount and retiringCount add up to more than 9" }}
{{- end }}
