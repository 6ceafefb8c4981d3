# The workers: chrono-worker-0, -1, … They run the jobs' commands, in this image: commands that need more than it has need an image
# that is built from it. Scale it as you like; workers with other labels or another image are a second StatefulSet, with its own Service.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: chrono-worker
  labels:
    app.kubernetes.io/name: chrono-flow
    app.kubernetes.io/component: worker
spec:
  serviceName: chrono-worker
  replicas: 2
  # They don't wait for each other. Updates go one at a time all the same.
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
  selector:
    matchLabels:
      app.kubernetes.io/name: chrono-flow
      app.kubernetes.io/component: worker
  # A worker that is scaled away may come back, with the proof of what it had run.
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  template:
    metadata:
      labels:
        app.kubernetes.io/name: chrono-flow
        app.kubernetes.io/component: worker
    spec:
      # CHRONO_FLOW_DRAIN_S, and up to 60 s more in which commands are stopped and their ends reported. Change both together.
      terminationGracePeriodSeconds: 120
      # Commands get no access to Kubernetes. Those that need it: true, and a serviceAccountName with just those rights.
      automountServiceAccountToken: false
      enableServiceLinks: false
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: chrono-flow
                    app.kubernetes.io/component: worker
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: chrono-flow
              app.kubernetes.io/component: worker
      securityContext:
        # Commands run as this user too, and can read what it can, the worker's own key included.
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: worker
          image: chrono-flow
          # Where commands begin, unless their job has a working_dir.
          workingDir: /tmp
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: CHRONO_FLOW_ROLE
              value: worker
            - name: CHRONO_FLOW_NODE_ID
              value: $(POD_NAME)
            - name: CHRONO_FLOW_CONTROLLERS
              value: >-
                chrono-controller-1.chrono-controller:12000,
                chrono-controller-2.chrono-controller:12000,
                chrono-controller-3.chrono-controller:12000
            - name: CHRONO_FLOW_DATA_DIR
              value: /var/lib/chrono-flow
            - name: CHRONO_FLOW_RPC_LISTEN
              value: 0.0.0.0:50051
            # Refuses nodes without TLS. Before you upgrade from a build without it, read docs/upgrade.md.
            - name: CHRONO_FLOW_RPC_PLAIN
              value: "false"
            - name: CHRONO_FLOW_RPC_ADVERTISE
              value: $(POD_NAME).chrono-worker:50051
            - name: CHRONO_FLOW_INVITATION_FILE
              value: /run/secrets/chrono-flow/invitation
            - name: CHRONO_FLOW_DRAIN_S
              value: "60"
            - name: CHRONO_FLOW_SLOTS
              value: "64"
          ports:
            - name: rpc
              containerPort: 50051
          # No liveness probe: a worker that can't go on ends by itself, and a restart would end its commands.
          startupProbe:
            tcpSocket:
              port: rpc
            periodSeconds: 2
            failureThreshold: 30
          # It has its session and takes work; an update goes on to the next pod only then.
          readinessProbe:
            exec:
              command: [chrono-flow, healthcheck, --ready]
            periodSeconds: 5
            timeoutSeconds: 5
          # The commands are in here: size it for those that run at once. Beyond the limit the kernel kills; with cgroup v2 the whole
          # container, unless the kubelet has singleProcessOOMKill (1.32), which makes it one failed run.
          resources:
            requests:
              cpu: 500m
              memory: 512Mi
            limits:
              memory: 2Gi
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
        # Made by hand, once there are controllers: the pods wait for it.
        - name: secrets
          secret:
            secretName: chrono-flow-invitation
            defaultMode: 0440
        # Beside the volume of data the only place where commands can write.
        - name: tmp
          emptyDir:
            sizeLimit: 1Gi
  volumeClaimTemplates:
    # Identity and journal, and output until the database has it.
    - metadata:
        name: data
      spec:
        accessModes: ["ReadWriteOnce"]
        resources:
          requests:
            storage: 5Gi
