# docs/helm.md explains these values. values.schema.json refuses all others.

# single: one server with an embedded database. cluster: three controllers on your PostgreSQL.
mode: single

image:
  # Required. Build the Dockerfile, and push the image to your registry.
  repository: ""
  # Default: the version of the chart.
  tag: ""
  pullPolicy: IfNotPresent
  # Names of Secrets.
  pullSecrets: []

# Only for the mode `cluster`.
database:
  # Without the password: postgres://USER@HOST:5432/NAME?sslmode=require
  url: ""
  # The Secret with the password, and its key.
  existingSecret: ""
  passwordKey: password

# Only for the mode `cluster`. One server keeps its secret in its volume.
clusterSecret:
  # A Secret with the key `cluster-secret`. Default: controller 1 creates one at its first start.
  existingSecret: ""

api:
  # Other host names of the API than those of its Service and its Ingress.
  hosts: []

ingress:
  # Empty: no Ingress.
  host: ""
  className: ""
  # Empty: the default certificate of the ingress controller.
  tlsSecret: ""
  annotations: {}

networkPolicy:
  enabled: true
  # The peers that may reach the API, as in `from` of a NetworkPolicy. Empty: all. They need a token in either case.
  apiFrom: []
  # The peers that may reach the port for nodes, besides the Pods of this release.
  rpcFrom: []

# For servers and workers. The user is that of the image.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}

# The one server, or each controller.
server:
  # A controller is not ready before this age, so that all workers have reached it before an upgrade stops the next one.
  readyDelaySeconds: 10
  # Every decision waits for an fsync on this volume. Kubernetes allows no later change of these two values.
  storage: {size: 5Gi, className: ""}
  # No CPU limit: a throttled controller looks disconnected.
  resources:
    requests: {cpu: 250m, memory: 256Mi}
    limits: {memory: 1Gi}
  # Other flags, such as {name: CHRONO_FLOW_HISTORY_DAYS, value: "90"}.
  env: []
  volumes: []
  volumeMounts: []
  podLabels: {}
  podAnnotations: {}
  nodeSelector: {}
  tolerations: []
  affinity: {}
  priorityClassName: ""

# The pools of workers, by name. Each overrides workerDefaults. `null` removes a pool.
workers:
  commands: {}
  pods:
    containers: {enabled: true}

workerDefaults:
  # With two or more, a pool takes runs all through an upgrade.
  replicas: 2
  # A whole image name, if commands need more programs. Build it FROM the image above.
  image: ""
  # The pool gets only the jobs of these folders. Empty: all jobs.
  folders: []
  # For `worker_selector`. Each worker also has the label pool=NAME.
  labels: {}
  # Raise it to replace the invitation of the pool.
  invitationVersion: 1
  slots: 64
  # HTTP requests that wait without a slot. Each needs up to 100 KiB.
  httpRequests: 1000
  # How long commands may go on when their worker stops.
  drainSeconds: 60
  containers:
    # The pool runs each job with `container` as a Pod. It runs no other jobs.
    enabled: false
    # An existing namespace for these Pods. Default: the chart creates one that enforces `restricted`.
    namespace: ""
    # Existing namespaces that templates may name. The pool can read all their Secrets.
    otherNamespaces: []
    # Rules as for --allow-image: FOLDER=PATTERN. Empty: any image.
    allowImages: []
    # Pod templates, by NAME or FOLDER/NAME.
    templates:
      default:
        spec:
          enableServiceLinks: false
          securityContext:
            runAsNonRoot: true
            runAsUser: 65532
            runAsGroup: 65532
            fsGroup: 65532
            seccompProfile: {type: RuntimeDefault}
          containers:
            - name: job
              securityContext:
                allowPrivilegeEscalation: false
                capabilities: {drop: [ALL]}
  storage: {size: 5Gi, className: ""}
  # Commands run in the container of their worker, so size it for all that run at once.
  resources:
    requests: {cpu: 100m, memory: 256Mi}
    limits: {memory: 2Gi}
  env: []
  volumes: []
  volumeMounts: []
  podLabels: {}
  podAnnotations: {}
  nodeSelector: {}
  tolerations: []
  affinity: {}
  priorityClassName: ""
