# These policies limit incoming connections, if the network plugin of your cluster enforces them.
# To reach the API, pods of this namespace need the label chrono-flow-api=client. They also need a token. To allow other namespaces or an
# ingress, add them to `from`. The policies don't affect kubectl port-forward and the kubelet's probes, which come from the host.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: chrono-controller
  labels:
    app.kubernetes.io/name: chrono-flow
    app.kubernetes.io/component: controller
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: chrono-flow
      app.kubernetes.io/component: controller
  policyTypes: ["Ingress"]
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: chrono-flow
              app.kubernetes.io/component: controller
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: chrono-flow
              app.kubernetes.io/component: worker
      ports:
        - protocol: TCP
          port: rpc
    - from:
        - podSelector:
            matchLabels:
              chrono-flow-api: client
      ports:
        - protocol: TCP
          port: http
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: chrono-worker
  labels:
    app.kubernetes.io/name: chrono-flow
    app.kubernetes.io/component: worker
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: chrono-flow
      app.kubernetes.io/component: worker
  policyTypes: ["Ingress"]
  # Workers only dial out.
  ingress: []
