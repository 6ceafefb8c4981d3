{{- /* For each pool that runs Pods: its templates, its namespace and its rights. It has no right in the namespace of the release. */}}
{{- range $pool := include "chrono-flow.pools" . | fromYaml }}
{{- if .containers.enabled }}
---
apiVersion: v1
kind: ConfigMap
{{ include "chrono-flow.metadata" (list $ .name) }}
# The keys are hashes, because a key can't have all characters of a folder.
data:
  {{- range $path, $template := .containers.templates }}
  {{- if $template }}
  {{ sha256sum $path | quote }}: |
    # {{ $path }}
    {{- merge (dict "apiVersion" "v1" "kind" "Pod") $template | toYaml | nindent 4 }}
  {{- end }}
  {{- end }}
{{- if not .containers.namespace }}
---
apiVersion: v1
kind: Namespace
metadata:
  name: {{ .podNamespace }}
  labels:
    {{- include "chrono-flow.labels" $ | nindent 4 }}
    pod-security.kubernetes.io/enforce: restricted
  # It may have running Pods, and the volumes and Secrets of your templates.
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
{{- end }}
{{- $role := printf "%s.%s" .name $.Release.Namespace }}
{{- range append .containers.otherNamespaces .podNamespace | uniq }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $role }}
  namespace: {{ quote . }}
  labels: {{- include "chrono-flow.labels" $ | nindent 4 }}
rules:
  - {apiGroups: [""], resources: [pods], verbs: [create, get, list, watch, patch, delete]}
  - {apiGroups: [""], resources: [pods/log], verbs: [get]}
  - {apiGroups: [""], resources: [secrets], verbs: [create, get, list, delete]}
  - {apiGroups: [""], resources: [events], verbs: [list]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $role }}
  namespace: {{ quote . }}
  labels: {{- include "chrono-flow.labels" $ | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $role }}}
subjects:
  - {kind: ServiceAccount, name: {{ $pool.name }}, namespace: {{ quote $.Release.Namespace }}}
{{- end }}
{{- end }}
{{- end }}
