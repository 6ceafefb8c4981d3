# The controllers: chrono-controller-1, -2 and -3. Don't scale this set by hand: who is a member is the cluster's own knowledge
# (`chrono-flow cluster add`, `remove`).
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: chrono-controller
  labels:
    app.kubernetes.io/name: chrono-flow
    app.kubernetes.io/component: controller
spec:
  serviceName: chrono-controller
  replicas: 3
  # From 1, as controllers are numbered: the ordinal is the node id. Needs Kubernetes 1.28 (for the label pod-index as well).
  ordinals:
    start: 1
  # All at once: the founders wait for each other, so none would become ready before the next one starts.
  podManagementPolicy: Parallel
  # Updates go one at a time all the same, from 3 down to 1; the next one begins when the last one is ready, and has been for a while.
  updateStrategy:
    type: RollingUpdate
  minReadySeconds: 10
  selector:
    matchLabels:
      app.kubernetes.io/name: chrono-flow
      app.kubernetes.io/component: controller
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  template:
    metadata:
      labels:
        app.kubernetes.io/name: chrono-flow
        app.kubernetes.io/component: controller
    spec:
      # It hands leadership over and lets requests end, which is bounded below this; the pause of preStop is included.
      terminationGracePeriodSeconds: 60
      automountServiceAccountToken: false
      # Kubernetes would put CHRONO_FLOW_PORT and the like into the environment, for the Service of that name.
      enableServiceLinks: false
      affinity:
        podAntiAffinity:
          # A host each, if there are enough. With requiredDuringSchedulingIgnoredDuringExecution a controller without a host of its own
          # waits: right where three hosts are sure, as two controllers on one are lost together, and with them the majority.
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: chrono-flow
                    app.kubernetes.io/component: controller
      # And a zone each: two zones do not help, as one of them has the majority. Between zones that are far apart, raise
      # CHRONO_FLOW_ELECTION_TIMEOUT_MS to ten round trips or more.
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: chrono-flow
              app.kubernetes.io/component: controller
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: controller
          image: chrono-flow
          env:
            - name: CHRONO_FLOW_ROLE
              value: controller
            - name: CHRONO_FLOW_NODE_ID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
            # Each by its name in the headless Service, in the namespace where this runs.
            - name: CHRONO_FLOW_CLUSTER
              value: >-
                1=chrono-controller-1.chrono-controller:12000,
                2=chrono-controller-2.chrono-controller:12000,
                3=chrono-controller-3.chrono-controller:12000
            - name: CHRONO_FLOW_DATA_DIR
              value: /var/lib/chrono-flow
            - name: CHRONO_FLOW_RPC_LISTEN
              value: 0.0.0.0:12000
            # Refuses nodes without TLS. Before you upgrade from a build without it, read docs/upgrade.md.
            - name: CHRONO_FLOW_RPC_PLAIN
              value: "false"
            # Who calls it from another pod needs a token; network.yaml says who gets so far. `kubectl exec` into this one needs none.
            - name: CHRONO_FLOW_HTTP_LISTEN
              value: 0.0.0.0:8080
            # In plain text, for the probes and an ingress that ends TLS. For TLS up to here: CHRONO_FLOW_HTTP_CERT_FILE and _KEY_FILE from a
            # secret, `scheme: HTTPS` in the probes, and no line here.
            - name: CHRONO_FLOW_HTTP_INSECURE
              value: "true"
            # The names by which pods of this namespace call the API, beside IP addresses (probes) and localhost (port-forward). Requests
            # under any other name are refused.
            - name: CHRONO_FLOW_HTTP_HOST
              value: >-
                chrono-flow,
                chrono-controller-1.chrono-controller,
                chrono-controller-2.chrono-controller,
                chrono-controller-3.chrono-controller
            - name: CHRONO_FLOW_CLUSTER_SECRET_FILE
              value: /run/secrets/chrono-flow/cluster-secret
            - name: CHRONO_FLOW_DATABASE_PASSWORD_FILE
              value: /run/secrets/chrono-flow/database-password
          # CHRONO_FLOW_DATABASE_URL, and what else an overlay wants to say.
          envFrom:
            - configMapRef:
                name: chrono-flow-database
          ports:
            - name: http
              containerPort: 8080
            - name: rpc
              containerPort: 12000
          # It answers as soon as it listens, whatever it waits for.
          startupProbe:
            httpGet:
              path: /healthz
              port: http
            periodSeconds: 2
            failureThreshold: 30
          # Patient: a slow disk is no reason to take a controller down.
          livenessProbe:
            httpGet:
              path: /healthz
              port: http
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # Three in a row, so that an election (about a second) takes nobody out of the Service.
          readinessProbe:
            httpGet:
              path: /readyz
              port: http
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 3
          lifecycle:
            # Until the Service has forgotten this pod, new requests still come.
            preStop:
              exec:
                command: ["sleep", "5"]
          # No CPU limit: being throttled looks like being cut off to the other controllers.
          resources:
            requests:
              cpu: 250m
              memory: 256Mi
            limits:
              memory: 1Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: ["ALL"]
          volumeMounts:
            - name: data
              mountPath: /var/lib/chrono-flow
            - name: secrets
              mountPath: /run/secrets/chrono-flow
              readOnly: true
            - name: tmp
              mountPath: /tmp
      volumes:
        - name: secrets
          secret:
            secretName: chrono-flow-secrets
            # root:10001, by fsGroup.
            defaultMode: 0440
        - name: tmp
          emptyDir:
            sizeLimit: 64Mi
  volumeClaimTemplates:
    # The ledger. Every decision waits for an fsync here: a fast disk with a real fsync, no network file system. An overlay may name a
    # storageClassName; a local disk is fine, as two others have the same.
    - metadata:
        name: data
      spec:
        accessModes: ["ReadWriteOnce"]
        resources:
          requests:
            storage: 5Gi
