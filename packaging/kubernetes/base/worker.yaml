# The workers: chrono-worker-0, -1, … They run the commands of jobs in this image. If commands need more programs, build your own image from
# it. You can scale this set freely. For workers with other labels or another image, add a second StatefulSet.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: chrono-worker
  labels:
    app.kubernetes.io/name: chrono-flow
    app.kubernetes.io/component: worker
spec:
  # Nobody calls a worker, so this Service does not exist. Kubernetes does not allow a change of the name.
  serviceName: chrono-worker
  replicas: 2
  # Workers start without waiting for each other. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
  selector:
    matchLabels:
      app.kubernetes.io/name: chrono-flow
      app.kubernetes.io/component: worker
  # Keep the volume after a scale-down. If the worker returns, its journal shows which runs it has started.
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  template:
    metadata:
      labels:
        app.kubernetes.io/name: chrono-flow
        app.kubernetes.io/component: worker
      annotations:
        kubectl.kubernetes.io/default-container: worker
    spec:
      # CHRONO_FLOW_DRAIN_S, plus up to 60 s to stop the commands and report their results. Change both settings together.
      terminationGracePeriodSeconds: 120
      # Commands get no access to Kubernetes. If they need it, set this to true, and add a serviceAccountName with minimal rights.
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
        # Commands also run as this user. They can read all its files, including the worker's key.
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      # The data is in the folder `data`, because every user may write to the root of some volumes, and Chrono-Flow refuses such a
      # directory. If a volume has its data in the root, `data` becomes a link to the root.
      initContainers:
        - name: find-data
          image: chrono-flow
          workingDir: /var/lib/chrono-flow
          command: [sh, -c, "if [ ! -e data ] && { [ -e raft ] || [ -e worker ] || [ -e LOCK ]; }; then ln -s . data; fi"]
          resources:
            requests:
              cpu: 10m
              memory: 32Mi
            limits:
              memory: 32Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: ["ALL"]
          volumeMounts:
            - name: data
              mountPath: /var/lib/chrono-flow
      containers:
        - name: worker
          image: chrono-flow
          # Commands start here, unless their job has a working_dir.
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
            # Only an invitation of release 2 lacks these.
            - name: CHRONO_FLOW_CONTROLLERS
              value: >-
                chrono-controller-1.chrono-controller:12000,
                chrono-controller-2.chrono-controller:12000,
                chrono-controller-3.chrono-controller:12000
            - name: CHRONO_FLOW_DATA_DIR
              value: /var/lib/chrono-flow/data
            - name: CHRONO_FLOW_INVITATION_FILE
              value: /run/secrets/chrono-flow/invitation
            - name: CHRONO_FLOW_DRAIN_S
              value: "60"
            - name: CHRONO_FLOW_SLOTS
              value: "64"
            # HTTP requests that wait without a slot. Each needs up to 100 KiB.
            - name: CHRONO_FLOW_REQUESTS
              value: "1000"
          # No liveness probe: a worker exits by itself if it can't continue, and a restart would kill its commands.
          # A worker is ready when it has a session and accepts runs. An update waits for that before it replaces the next pod.
          readinessProbe:
            exec:
              command: [chrono-flow, healthcheck, --ready]
            periodSeconds: 5
            timeoutSeconds: 5
          # Commands run in this container, so size it for all commands that run at once. Above the memory limit, the kernel kills
          # processes. With cgroup v2, it kills the whole container. If the kubelet has singleProcessOOMKill (1.32), only one run fails.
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
        # Create this Secret by hand when the controllers are running (see ../README.md). The pods wait for it.
        - name: secrets
          secret:
            secretName: chrono-flow-invitation
            defaultMode: 0440
        # Commands can write only here and in the data volume.
        - name: tmp
          emptyDir:
            sizeLimit: 1Gi
  volumeClaimTemplates:
    # The worker's identity and journal, and output that is not yet in the database.
    - metadata:
        name: data
      spec:
        accessModes: ["ReadWriteOnce"]
        resources:
          requests:
            storage: 5Gi
