{{- $server := include "chrono-flow.server" . }}
# The API, on any server that is ready.
apiVersion: v1
kind: Service
{{ include "chrono-flow.metadata" (list . .Release.Name) }}
spec:
  selector: {{- include "chrono-flow.serverLabels" . | nindent 4 }}
  ports:
    - {name: http, port: 8080, targetPort: http}
{{- range include "chrono-flow.serverCount" . | int | until }}
{{- $pod := printf "%s-%d" $server (add1 .) }}
---
# A fixed address for one server. With a headless Service, DNS caches would hide a new Pod for so long that fires are missed.
apiVersion: v1
kind: Service
{{ include "chrono-flow.metadata" (list $ $pod) }}
spec:
  # Controllers must reach each other before they are ready, and while they stop.
  publishNotReadyAddresses: true
  selector: {statefulset.kubernetes.io/pod-name: {{ $pod }}}
  ports:
    - {name: http, port: 8080, targetPort: http}
    - {name: rpc, port: 12000, targetPort: rpc}
{{- end }}
{{- if .Values.ingress.host }}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
{{ include "chrono-flow.metadata" (list . .Release.Name) }}
  annotations: {{- toYaml .Values.ingress.annotations | nindent 4 }}
spec:
  {{- with .Values.ingress.className }}
  ingressClassName: {{ quote . }}
  {{- end }}
  tls:
    - hosts: [{{ quote .Values.ingress.host }}]
      {{- with .Values.ingress.tlsSecret }}
      secretName: {{ quote . }}
      {{- end }}
  rules:
    - host: {{ quote .Values.ingress.host }}
      http:
        paths:
          - path: /
            pathType: Prefix
            backend: {service: {name: {{ quote .Release.Name }}, port: {name: http}}}
{{- end }}
{{- if .Values.networkPolicy.enabled }}
---
# Workers have no ports with these names, so nothing reaches them.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
{{ include "chrono-flow.metadata" (list . .Release.Name) }}
spec:
  podSelector:
    matchLabels: {{- include "chrono-flow.labels" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{protocol: TCP, port: rpc}]
      from:
        - podSelector:
            matchLabels: {{- include "chrono-flow.labels" . | nindent 14 }}
        {{- with .Values.networkPolicy.rpcFrom }}{{ toYaml . | nindent 8 }}{{ end }}
    - ports: [{protocol: TCP, port: http}]
      {{- with .Values.networkPolicy.apiFrom }}
      from: {{- toYaml . | nindent 8 }}
      {{- end }}
{{- end }}
