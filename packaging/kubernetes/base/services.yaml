# Gives each controller a DNS name. Controllers and workers use these names to find the controllers.
apiVersion: v1
kind: Service
metadata:
  name: chrono-controller
  labels:
    app.kubernetes.io/name: chrono-flow
    app.kubernetes.io/component: controller
spec:
  clusterIP: None
  # Controllers must find each other before they are ready, because a controller is ready only when it knows a leader. A controller that is
  # stopping must also stay reachable until it has transferred leadership.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: chrono-flow
    app.kubernetes.io/component: controller
  ports:
    - name: rpc
      port: 12000
      targetPort: rpc
    - name: http
      port: 8080
      targetPort: http
---
# The API. This Service sends requests to any controller that is ready. You can also reach each controller by its own name, even if it is
# not ready: http://chrono-controller-1.chrono-controller:8080.
apiVersion: v1
kind: Service
metadata:
  name: chrono-flow
  labels:
    app.kubernetes.io/name: chrono-flow
    app.kubernetes.io/component: controller
spec:
  selector:
    app.kubernetes.io/name: chrono-flow
    app.kubernetes.io/component: controller
  ports:
    - name: http
      port: 8080
      targetPort: http
