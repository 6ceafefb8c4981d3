# The controllers, each by its name: how they and the workers find each other.
apiVersion: v1
kind: Service
metadata:
  name: chrono-controller
  labels:
    app.kubernetes.io/name: chrono-flow
    app.kubernetes.io/component: controller
spec:
  clusterIP: None
  # They must find each other before they are ready: a controller is ready when a leader is known. And one that is being stopped is still
  # spoken to until it has handed over.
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
# The workers, each by its name: where controllers reach them.
apiVersion: v1
kind: Service
metadata:
  name: chrono-worker
  labels:
    app.kubernetes.io/name: chrono-flow
    app.kubernetes.io/component: worker
spec:
  clusterIP: None
  # A worker that drains is still asked for output, and told to cancel.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: chrono-flow
    app.kubernetes.io/component: worker
  ports:
    - name: rpc
      port: 50051
      targetPort: rpc
---
# The API, of any controller that is ready. Each also answers under its own name, http://chrono-controller-1.chrono-controller:8080, whether
# it is ready or not.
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
