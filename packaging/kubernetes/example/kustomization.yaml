# An example overlay. Copy this folder, change it, and apply it with `kubectl -n NAMESPACE apply -k .`. ../README.md has the steps.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../base

# The name of the image in your registry.
images:
  - name: chrono-flow
    newName: registry.example/chrono-flow
    newTag: 0.5.0

# The URL of your PostgreSQL, 14 or later. These manifests don't include a database: use a managed service or an operator. The password
# belongs in secrets/, not here.
# sslmode=disable uses plain text: choose it only in a network that you trust. sslmode=require encrypts the connection, and needs a server
# certificate that the image trusts. To trust your own certificate authority, mount its certificate and set CHRONO_FLOW_DATABASE_CA_FILE.
# You can add other settings for the controllers here, such as CHRONO_FLOW_HISTORY_DAYS=90.
configMapGenerator:
  - name: chrono-flow-database
    literals:
      - CHRONO_FLOW_DATABASE_URL=postgres://chrono_flow@postgres:5432/chrono_flow?sslmode=disable

# Create these files yourself, and don't commit them. A change gives the Secret a new name, which restarts the pods that use it.
secretGenerator:
  - name: chrono-flow-secrets
    files:
      - secrets/cluster-secret
      - secrets/database-password

# patches:
#   # Runs five workers, with a label that a job's worker_selector can match.
#   - patch: |-
#       apiVersion: apps/v1
#       kind: StatefulSet
#       metadata:
#         name: chrono-worker
#       spec:
#         replicas: 5
#         template:
#           spec:
#             containers:
#               - name: worker
#                 env:
#                   - name: CHRONO_FLOW_LABEL
#                     value: zone=eu
