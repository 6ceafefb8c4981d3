{{- /* files/setup.sh and its rights. */}}
{{- $name := include "chrono-flow.server" . }}
apiVersion: v1
kind: ConfigMap
{{ include "chrono-flow.metadata" (list . $name) }}
data: {{- (.Files.Glob "files/setup.sh").AsConfig | nindent 2 }}
---
apiVersion: v1
kind: ServiceAccount
{{ include "chrono-flow.metadata" (list . $name) }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
{{ include "chrono-flow.metadata" (list . $name) }}
rules:
  {{- range include "chrono-flow.pools" . | fromYaml }}
  - {apiGroups: [""], resources: [secrets], verbs: [get, patch], resourceNames: [{{ .secret }}]}
  {{- end }}
  {{- if and (eq .Values.mode "cluster") (not .Values.clusterSecret.existingSecret) }}
  - {apiGroups: [""], resources: [secrets], verbs: [get], resourceNames: [{{ .Release.Name }}-cluster-secret]}
  # Kubernetes can't limit `create` to a name.
  - {apiGroups: [""], resources: [secrets], verbs: [create]}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
{{ include "chrono-flow.metadata" (list . $name) }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}, namespace: {{ quote .Release.Namespace }}}
