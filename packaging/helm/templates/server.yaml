{{- $name := include "chrono-flow.server" . }}
{{- $role := include "chrono-flow.role" . }}
{{- $labels := include "chrono-flow.serverLabels" . }}
{{- $isCluster := eq .Values.mode "cluster" }}
{{- $services := list .Release.Name }}
{{- range include "chrono-flow.serverCount" . | int | until }}
  {{- $services = append $services (printf "%s-%d" $name (add1 .)) }}
{{- end }}
{{- $hosts := append .Values.api.hosts .Values.ingress.host | compact }}
{{- range $services }}
  {{- $long := printf "%s.%s" . $.Release.Namespace }}
  {{- $hosts = concat $hosts (list . $long (print $long ".svc") (print $long ".svc.cluster.local")) }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
{{ include "chrono-flow.metadata" (list . $name) }}
spec:
  # This Service does not exist. Each Pod has its own.
  serviceName: {{ $name }}
  replicas: {{ include "chrono-flow.serverCount" . }}
  # The ordinal is the node id.
  ordinals: {start: 1}
  # New controllers wait for each other. An upgrade still replaces one Pod at a time.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- $labels | nindent 6 }}
  template:
    metadata:
      labels: {{- merge (fromYaml $labels) .Values.server.podLabels | toYaml | nindent 8 }}
      annotations:
        kubectl.kubernetes.io/default-container: {{ $role }}
        checksum/setup: {{ .Files.Get "files/setup.sh" | sha256sum | quote }}
        {{- with .Values.server.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      {{- include "chrono-flow.pod" (dict "root" . "part" .Values.server "labels" $labels) | nindent 6 }}
      terminationGracePeriodSeconds: 60
      # Only the containers of setup.sh get the token.
      serviceAccountName: {{ $name }}
      automountServiceAccountToken: false
      {{- if and $isCluster (not .Values.clusterSecret.existingSecret) }}
      initContainers:
        - name: cluster-secret
          args: [cluster-secret, {{ .Release.Name }}-cluster-secret]
          {{- include "chrono-flow.setup" . | nindent 10 }}
            - {name: data, mountPath: /var/lib/chrono-flow, readOnly: true}
            - {name: cluster-secret, mountPath: /run/cluster-secret}
      {{- end }}
      containers:
        - name: {{ $role }}
          image: {{ include "chrono-flow.image" . | quote }}
          {{- include "chrono-flow.container" . | nindent 10 }}
          env:
            # Not the root of the volume, to which every user may write in some storage classes.
            - {name: CHRONO_FLOW_DATA_DIR, value: /var/lib/chrono-flow/data}
            - {name: CHRONO_FLOW_RPC_LISTEN, value: "0.0.0.0:12000"}
            - {name: CHRONO_FLOW_HTTP_LISTEN, value: "0.0.0.0:8080"}
            - {name: CHRONO_FLOW_HTTP_INSECURE, value: "true"}
            - {name: CHRONO_FLOW_HTTP_HOST, value: {{ join "," $hosts | quote }}}
            {{- with .Values.ingress.host }}
            - {name: CHRONO_FLOW_PUBLIC_URL, value: "https://{{ . }}"}
            {{- end }}
            {{- if $isCluster }}
            - {name: CHRONO_FLOW_ROLE, value: controller}
            - name: CHRONO_FLOW_NODE_ID
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
            - {name: CHRONO_FLOW_CLUSTER, value: "1={{ $name }}-1:12000,2={{ $name }}-2:12000,3={{ $name }}-3:12000"}
            - {name: CHRONO_FLOW_CLUSTER_SECRET_FILE, value: /run/cluster-secret/cluster-secret}
            - {name: CHRONO_FLOW_DATABASE_URL, value: {{ quote .Values.database.url }}}
            {{- if .Values.database.existingSecret }}
            - {name: CHRONO_FLOW_DATABASE_PASSWORD_FILE, value: /run/database/password}
            {{- end }}
            {{- else }}
            - {name: CHRONO_FLOW_RPC_ADVERTISE, value: "{{ $name }}-1:12000"}
            # A command in this container could read the cluster secret, and call the API as an admin.
            - {name: CHRONO_FLOW_SLOTS, value: "0"}
            {{- end }}
            {{- with .Values.server.env }}{{ toYaml . | nindent 12 }}{{ end }}
          ports:
            - {name: http, containerPort: 8080}
            - {name: rpc, containerPort: 12000}
          # One server responds only after it has opened, and perhaps upgraded, its database.
          startupProbe:
            httpGet: {path: /healthz, port: http}
            periodSeconds: 1
            failureThreshold: 1800
          # The limits are high, so that a slow disk does not cause a restart.
          livenessProbe:
            httpGet: {path: /healthz, port: http}
            timeoutSeconds: 5
            failureThreshold: 6
          {{- /* One server has no readiness probe: no other could take its requests, and its pages explain the trouble. */}}
          {{- if $isCluster }}
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            # Not minReadySeconds, which Kubernetes may ignore with the policy Parallel.
            initialDelaySeconds: {{ .Values.server.readyDelaySeconds }}
            periodSeconds: 2
            timeoutSeconds: 2
          # Requests still arrive until Kubernetes has removed this Pod from the Service.
          lifecycle: {preStop: {exec: {command: [sleep, "3"]}}}
          {{- end }}
          resources: {{- toYaml .Values.server.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/chrono-flow}
            - {name: tmp, mountPath: /tmp}
            {{- if $isCluster }}
            - {name: cluster-secret, mountPath: /run/cluster-secret, readOnly: true}
            {{- end }}
            {{- if .Values.database.existingSecret }}
            - {name: database, mountPath: /run/database, readOnly: true}
            {{- end }}
            {{- with .Values.server.volumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
        - name: invite
          args:
            - invite
            - {{ .Release.Name }}-worker-
            {{- range include "chrono-flow.pools" . | fromYaml }}
            - {{ prepend .terms .secret | join "\n" | replace "$" "$$" | quote }}
            {{- end }}
          {{- include "chrono-flow.setup" . | nindent 10 }}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - {name: tmp, emptyDir: {}}
        - {name: setup, configMap: {name: {{ $name }}}}
        - name: kubernetes
          projected:
            sources:
              - serviceAccountToken: {path: token}
              - configMap: {name: kube-root-ca.crt}
              - downwardAPI: {items: [{path: namespace, fieldRef: {fieldPath: metadata.namespace}}]}
        {{- if .Values.clusterSecret.existingSecret }}
        - name: cluster-secret
          secret:
            secretName: {{ quote .Values.clusterSecret.existingSecret }}
            items: [{key: cluster-secret, path: cluster-secret}]
            defaultMode: 0440
        {{- else if $isCluster }}
        - {name: cluster-secret, emptyDir: {medium: Memory}}
        {{- end }}
        {{- with .Values.database.existingSecret }}
        - name: database
          secret:
            secretName: {{ quote . }}
            items: [{key: {{ quote $.Values.database.passwordKey }}, path: password}]
            defaultMode: 0440
        {{- end }}
        {{- with .Values.server.volumes }}{{ toYaml . | nindent 8 }}{{ end }}
  {{- include "chrono-flow.claims" .Values.server.storage | nindent 2 }}
{{- if $isCluster }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
{{ include "chrono-flow.metadata" (list . $name) }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- $labels | nindent 6 }}
{{- end }}
