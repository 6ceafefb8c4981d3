# Uses the optional parts of the chart.
mode: cluster
image: {repository: registry.example/chrono-flow, tag: "7", pullSecrets: [registry]}
database: {url: "postgres://chrono_flow@postgres/chrono_flow"}
clusterSecret: {existingSecret: from-vault}
api: {hosts: [cron.internal.example]}
ingress: {host: cron.example, className: nginx, tlsSecret: cron-tls, annotations: {team: ops}}
networkPolicy:
  apiFrom: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: ingress}}}]
  rpcFrom: [{ipBlock: {cidr: 192.0.2.0/24}}]
server:
  storage: {className: fast}
  env: [{name: CHRONO_FLOW_DATABASE_CA_FILE, value: /run/ca/ca.crt}]
  volumes: [{name: ca, configMap: {name: database-ca}}]
  volumeMounts: [{name: ca, mountPath: /run/ca}]
  podLabels: {team: ops}
  podAnnotations: {team: ops}
  nodeSelector: {disk: ssd}
  tolerations: [{key: dedicated, operator: Exists}]
  priorityClassName: high
workers:
  pods: null
  commands:
    replicas: 0
    image: registry.example/tools:1
    env: [{name: CHRONO_FLOW_SECRETS_DIR, value: /run/jobs}]
    volumes: [{name: jobs, secret: {secretName: jobs}}]
    volumeMounts: [{name: jobs, mountPath: /run/jobs}]
  billing:
    folders: [billing]
    labels: {zone: eu}
    containers:
      enabled: true
      namespace: billing
      otherNamespaces: [reports]
      allowImages: ["billing=registry.example/billing/*"]
      templates:
        default: null
        billing/report:
          metadata: {namespace: reports}
          spec: {serviceAccountName: report, containers: [{name: job}]}
