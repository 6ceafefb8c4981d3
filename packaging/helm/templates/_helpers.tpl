{{/* `server` or `controller`. */}}
{{- define "chrono-flow.role" -}}
{{ eq .Values.mode "cluster" | ternary "controller" "server" }}
{{- end }}

{{/* The name of the StatefulSet of the servers. */}}
{{- define "chrono-flow.server" -}}
{{ .Release.Name }}-{{ include "chrono-flow.role" . }}
{{- end }}

{{- define "chrono-flow.serverCount" -}}
{{ eq .Values.mode "cluster" | ternary 3 1 }}
{{- end }}

{{- define "chrono-flow.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end }}

{{- define "chrono-flow.labels" -}}
app.kubernetes.io/name: chrono-flow
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "chrono-flow.serverLabels" -}}
{{ include "chrono-flow.labels" . }}
app.kubernetes.io/component: {{ include "chrono-flow.role" . }}
{{- end }}

{{/* Takes the root and a name. */}}
{{- define "chrono-flow.metadata" -}}
metadata:
  name: {{ last . | quote }}
  namespace: {{ (first .).Release.Namespace | quote }}
  labels: {{- include "chrono-flow.labels" (first .) | nindent 4 }}
{{- end }}

{{/*
The pools as YAML, with their defaults and the names of their objects.
The name of the Secret depends on the terms of the invitation. So new terms give an empty Secret, and new Pods that wait for its content.
*/}}
{{- define "chrono-flow.pools" -}}
{{- $pools := dict }}
{{- range $name, $given := .Values.workers }}
  {{- if kindIs "map" $given }}
    {{- $pool := mergeOverwrite (deepCopy $.Values.workerDefaults) (deepCopy $given) }}
    {{- $_ := set $pool "name" (printf "%s-worker-%s" $.Release.Name $name) }}
    {{- $terms := list (printf "%s-*" $pool.name) }}
    {{- range sortAlpha $pool.folders }}
      {{- $terms = append $terms (printf "--folder=%s" .) }}
    {{- end }}
    {{- range $label, $value := merge (dict "pool" $name) $pool.labels }}
      {{- $terms = append $terms (printf "--label=%s=%s" $label $value) }}
    {{- end }}
    {{- $_ = set $pool "terms" $terms }}
    {{- $hash := list $terms (int $pool.invitationVersion) | toJson | sha256sum | trunc 8 }}
    {{- $_ = set $pool "secret" (printf "%s-invitation-%s" $pool.name $hash) }}
    {{- $own := printf "%s-%s" (list $.Release.Namespace $.Release.Name | uniq | join "-") $name }}
    {{- $_ = set $pool "podNamespace" ($pool.containers.namespace | default $own) }}
    {{- $_ = set $pools $name $pool }}
  {{- end }}
{{- end }}
{{- toYaml $pools }}
{{- end }}

{{/* The fields that the Pods of servers and workers share. Takes `root`, the values of the `part`, and its `labels`. */}}
{{- define "chrono-flow.pod" -}}
# Otherwise, Kubernetes sets variables such as CHRONO_FLOW_PORT.
enableServiceLinks: false
securityContext: {{- toYaml .root.Values.podSecurityContext | nindent 2 }}
{{- with .root.Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- range $field, $value := pick .part "nodeSelector" "tolerations" "affinity" "priorityClassName" }}
{{- if $value }}
{{ $field }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- if not .part.affinity }}
affinity:
  podAntiAffinity:
    preferredDuringSchedulingIgnoredDuringExecution:
      {{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
      - weight: 100
        podAffinityTerm:
          topologyKey: {{ . }}
          labelSelector:
            matchLabels: {{- $.labels | nindent 14 }}
      {{- end }}
{{- end }}
{{- end }}

{{/* The fields that all containers share. */}}
{{- define "chrono-flow.container" -}}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{/* A container for files/setup.sh. It ends with the list of mounts, so that the caller can add some. */}}
{{- define "chrono-flow.setup" -}}
image: {{ include "chrono-flow.image" . | quote }}
{{ include "chrono-flow.container" . }}
command: [sh, /etc/chrono-flow/setup.sh]
env:
  - name: POD_INDEX
    valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
  # An upgrade replaces the last Pod first.
  - {name: INVITER, value: {{ include "chrono-flow.serverCount" . | quote }}}
resources:
  requests: {cpu: 10m, memory: 16Mi}
  limits: {memory: 128Mi}
volumeMounts:
  - {name: setup, mountPath: /etc/chrono-flow, readOnly: true}
  - {name: kubernetes, mountPath: /run/kubernetes, readOnly: true}
{{- end }}

{{/* Takes `storage`. The claims outlast a scale-down and an uninstall. */}}
{{- define "chrono-flow.claims" -}}
volumeClaimTemplates:
  - apiVersion: v1
    kind: PersistentVolumeClaim
    metadata: {name: data}
    spec:
      accessModes: [ReadWriteOnce]
      {{- with .className }}
      storageClassName: {{ quote . }}
      {{- end }}
      resources: {requests: {storage: {{ quote .size }}}}
{{- end }}
