apiVersion: v2
name: chrono-flow
description: A job scheduler, as one server with workers or as three controllers on PostgreSQL
type: application
version: 0.5.0
appVersion: 0.5.0
# For `ordinals` and the label pod-index of a StatefulSet.
kubeVersion: ">=1.28.0-0"
