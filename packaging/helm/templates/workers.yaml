{{- range $name, $pool := include "chrono-flow.pools" . | fromYaml }}
{{- $labels := printf "%s\napp.kubernetes.io/component: worker\nchrono-flow/pool: %q" (include "chrono-flow.labels" $) $name }}
{{- $hasTemplates := and .containers.enabled (.containers.templates | default dict | values | compact) }}
---
# setup.sh adds the key `invitation`. Helm leaves it alone, because the chart sets no `data`.
apiVersion: v1
kind: Secret
{{ include "chrono-flow.metadata" (list $ .secret) }}
type: Opaque
---
apiVersion: v1
kind: ServiceAccount
{{ include "chrono-flow.metadata" (list $ .name) }}
---
apiVersion: apps/v1
kind: StatefulSet
{{ include "chrono-flow.metadata" (list $ .name) }}
spec:
  # Nobody calls a worker, so this Service does not exist.
  serviceName: {{ .name }}
  replicas: {{ .replicas }}
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- $labels | nindent 6 }}
  template:
    metadata:
      labels: {{- merge (fromYaml $labels) .podLabels | toYaml | nindent 8 }}
      {{- with .podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- include "chrono-flow.pod" (dict "root" $ "part" . "labels" $labels) | nindent 6 }}
      # After the drain, a worker needs up to 60 s to stop its commands and report them.
      terminationGracePeriodSeconds: {{ add .drainSeconds 60 }}
      serviceAccountName: {{ .name }}
      automountServiceAccountToken: {{ .containers.enabled }}
      containers:
        - name: worker
          image: {{ .image | default (include "chrono-flow.image" $) | quote }}
          {{- include "chrono-flow.container" $ | nindent 10 }}
          workingDir: /tmp
          env:
            - {name: CHRONO_FLOW_ROLE, value: worker}
            - {name: CHRONO_FLOW_NODE_ID, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: CHRONO_FLOW_DATA_DIR, value: /var/lib/chrono-flow/data}
            - {name: CHRONO_FLOW_INVITATION_FILE, value: /run/invitation/invitation}
            - {name: CHRONO_FLOW_DRAIN_S, value: {{ quote .drainSeconds }}}
            - {name: CHRONO_FLOW_SLOTS, value: {{ quote .slots }}}
            {{- if .containers.enabled }}
            - {name: CHRONO_FLOW_CONTAINERS, value: kubernetes}
            - {name: CHRONO_FLOW_POD_NAMESPACE, value: {{ quote .podNamespace }}}
            {{- with .containers.allowImages }}
            - {name: CHRONO_FLOW_ALLOW_IMAGE, value: {{ join "," . | quote }}}
            {{- end }}
            {{- else }}
            - {name: CHRONO_FLOW_REQUESTS, value: {{ quote .httpRequests }}}
            {{- end }}
            {{- if $hasTemplates }}
            - {name: CHRONO_FLOW_POD_TEMPLATES, value: /etc/chrono-flow/templates}
            {{- end }}
            {{- with .env }}{{ toYaml . | nindent 12 }}{{ end }}
          # No liveness probe: a worker exits by itself if it can't continue, and a restart would kill its commands.
          readinessProbe:
            exec: {command: [chrono-flow, healthcheck, --ready]}
            periodSeconds: 5
            timeoutSeconds: 5
          resources: {{- toYaml .resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/chrono-flow}
            - {name: tmp, mountPath: /tmp}
            - {name: invitation, mountPath: /run/invitation, readOnly: true}
            {{- if $hasTemplates }}
            - {name: templates, mountPath: /etc/chrono-flow/templates, readOnly: true}
            {{- end }}
            {{- with .volumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      volumes:
        - {name: tmp, emptyDir: {sizeLimit: 1Gi}}
        # Because of `items`, the Pod waits until the key exists.
        - name: invitation
          secret:
            secretName: {{ .secret }}
            items: [{key: invitation, path: invitation}]
            defaultMode: 0440
        {{- if $hasTemplates }}
        - name: templates
          configMap:
            name: {{ .name }}
            items:
              {{- range $path, $template := .containers.templates }}
              {{- if $template }}
              - {key: {{ sha256sum $path | quote }}, path: {{ print $path ".yaml" | quote }}}
              {{- end }}
              {{- end }}
        {{- end }}
        {{- with .volumes }}{{ toYaml . | nindent 8 }}{{ end }}
  {{- include "chrono-flow.claims" .storage | nindent 2 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
{{ include "chrono-flow.metadata" (list $ .name) }}
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {{- $labels | nindent 6 }}
{{- end }}
