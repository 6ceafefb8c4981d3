{{- /* The rules that the schema can't state, or can't explain. This file renders nothing. */}}
{{- if not .Values.image.repository }}
  {{- fail "image.repository is missing. Build the Dockerfile, push the image to your registry, and name it here" }}
{{- end }}
{{- if not (regexMatch "^[a-z][a-z0-9-]{0,35}$" .Release.Name) }}
  {{- fail "the name of the release must begin with a letter, and have up to 36 letters, digits and hyphens" }}
{{- end }}

{{- if eq .Values.mode "cluster" }}
  {{- if not .Values.database.url }}
    {{- fail "the mode `cluster` needs database.url, such as postgres://USER@HOST:5432/NAME" }}
  {{- else if regexMatch "(?i)://[^/@]*:[^@]*@|password *=" .Values.database.url }}
    {{- fail "database.url has a password. Put it into a Secret, and set database.existingSecret" }}
  {{- end }}
{{- else if or .Values.database.url .Values.database.existingSecret .Values.clusterSecret.existingSecret }}
  {{- fail "`database` and `clusterSecret` need mode=cluster. One server keeps both in its volume" }}
{{- end }}
{{- $other := printf "%s-%s" .Release.Name (eq .Values.mode "cluster" | ternary "server" "controller") }}
{{- if and .Release.IsUpgrade (lookup "apps/v1" "StatefulSet" .Release.Namespace $other) }}
  {{- fail "an upgrade can't change `mode`, because the jobs would stay behind. Set the mode of this release, or install another one" }}
{{- end }}

{{- range $name, $pool := include "chrono-flow.pools" . | fromYaml }}
  {{- if gt (len $pool.name) 52 }}
    {{- fail (printf "`%s` is longer than the 52 characters of a StatefulSet. Shorten the name of the pool or the release" $pool.name) }}
  {{- end }}
  {{- $at := printf "workers.%s.containers" $name }}
  {{- $given := (get $.Values.workers $name).containers | default dict }}
  {{- if $pool.containers.enabled }}
    {{- $namespaces := append $pool.containers.otherNamespaces $pool.podNamespace }}
    {{- if has $.Release.Namespace $namespaces }}
      {{- fail (printf "%s names the namespace of the release, where a Pod can read the cluster secret. Choose another one" $at) }}
    {{- else if gt (len $pool.podNamespace) 63 }}
      {{- fail (printf "`%s` is longer than the 63 characters of a namespace. Set %s.namespace" $pool.podNamespace $at) }}
    {{- end }}
    {{- range $path, $template := $pool.containers.templates }}
      {{- $namespace := dig "metadata" "namespace" $pool.podNamespace ($template | default dict) }}
      {{- if not (has $namespace $namespaces) }}
        {{- fail (printf "the template `%s` has the namespace `%s`. Add it to %s.otherNamespaces" $path $namespace $at) }}
      {{- end }}
    {{- end }}
  {{- else if and $given (not (hasKey $given "enabled")) }}
    {{- fail (printf "%s has no effect without `enabled: true`" $at) }}
  {{- end }}
{{- end }}
