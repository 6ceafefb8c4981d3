# The CronJobs of cronjobs.rs. Those with the label `prints` run, and end their output with a line `end`.
apiVersion: v1
kind: ServiceAccount
metadata: {name: reporter, namespace: cronjobs}
---
apiVersion: v1
kind: Secret
metadata: {name: db, namespace: cronjobs}
stringData: {password: horse}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: settings, namespace: cronjobs}
data: {region: north, X_PLAIN: hidden by env}
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: references, namespace: cronjobs, labels: {prints: "yes"}}
spec:
  schedule: "@yearly"
  suspend: true
  jobTemplate:
    spec:
      template:
        metadata:
          labels: {app: report, optional: "yes"}
          annotations: {example.com/version: "1.10"}
        spec:
          serviceAccount: reporter
          restartPolicy: OnFailure
          terminationGracePeriodSeconds: 1
          securityContext: {runAsUser: 1000, runAsNonRoot: True}
          initContainers:
          - name: prepare
            image: localhost/busybox:1
            command: [sh, -c, "echo 'prepared $$' >/work/note"]
            volumeMounts: [{name: work, mountPath: /work}]
          containers:
          - name: report
            image: localhost/busybox:1
            command: [sh, -c, 'echo "$@"; env | grep ^X_ | sort; cat note; stat -Lc %a /settings/region; echo end; exec sleep 600', sh]
            args: ["$(X_PLAIN)", "$$(X_PLAIN)", "$(X_SECRET)", "$(region)"]
            workingDir: /work
            envFrom: [{configMapRef: {name: settings}}]
            env:
            - {name: X_PLAIN, value: "1$$ $$(region)"}
            - {name: X_EMPTY}
            - {name: X_TWICE, value: first}
            - {name: X_SECRET, valueFrom: {secretKeyRef: {name: db, key: password}}}
            - {name: X_JOINED, value: "$(X_PLAIN) $(X_TWICE) $(X_SECRET) $(X_LATER)"}
            - {name: X_TWICE, value: second}
            - {name: X_LATER, value: later}
            - {name: X_APP, valueFrom: {fieldRef: {fieldPath: "metadata.labels['app']"}}}
            volumeMounts: [{name: work, mountPath: /work}, {name: settings, mountPath: /settings, readOnly: yes}]
          volumes:
          - {name: work, emptyDir: {}}
          - {name: settings, configMap: {name: settings, defaultMode: 0755}}
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: script, labels: {prints: "yes"}}
spec:
  schedule: "@yearly"
  suspend: true
  jobTemplate:
    spec:
      template:
        spec:
          restartPolicy: Never
          activeDeadlineSeconds: 900
          containers:
          - name: script
            image: localhost/busybox:1
            command: [sh, -c]
            args:
            - |
              echo '$$ $$$$ $$(A) $(a $$)' "$A" $(pwd) $((1 + 2))
              echo end
              exec sleep 600
            env: [{name: A, value: "0755"}]
            terminationMessagePolicy: FallbackToLogsOnError
            resources: {limits: {cpu: 500m, memory: 64Mi}, requests: {cpu: 10m}}
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: unplaced, namespace: cronjobs}
spec:
  schedule: "@yearly"
  suspend: true
  jobTemplate:
    spec:
      template:
        spec:
          restartPolicy: Never
          automountServiceAccountToken: true
          terminationGracePeriodSeconds: 7200
          nodeSelector: {disk: ssd}
          tolerations: [{key: batch, operator: Exists}]
          imagePullSecrets: [{name: registry}]
          initContainers: [{name: proxy, image: "localhost/proxy:2", restartPolicy: Always}]
          containers:
          - name: backup
            image: shop/backup
            securityContext: {capabilities: {drop: [ALL]}, readOnlyRootFilesystem: true}
            resources: {limits: {cpu: 1, memory: 0.1Gi, ephemeral-storage: 1Gi}, requests: {memory: 0.1Gi}}
            volumeMounts: [{name: data, mountPath: /data}]
          - {name: upload, image: "localhost/upload:1"}
          volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]
