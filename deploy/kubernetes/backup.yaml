# A nightly backup of the cluster in cask.yaml to an S3 bucket. Change the target and the image, then:
#   kubectl create secret generic cask-backup --from-literal=AWS_ACCESS_KEY_ID=… --from-literal=AWS_SECRET_ACCESS_KEY=…
#   kubectl apply -f deploy/kubernetes/backup.yaml
# deploy/render-manifests.sh makes this file from the chart.
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: cask-backup
  labels:
    app.kubernetes.io/instance: cask
    app.kubernetes.io/name: cask
spec:
  schedule: "0 2 * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      # A repeated backup sends only what is still missing.
      backoffLimit: 3
      template:
        metadata:
          # Not "cask": the services would send requests to this pod.
          labels:
            app: cask-backup
            app.kubernetes.io/instance: cask
            app.kubernetes.io/name: cask
        spec:
          # Kubernetes would set CASK_PORT=tcp://… for a service named "cask".
          enableServiceLinks: false
          securityContext:
            fsGroup: 1000
            fsGroupChangePolicy: OnRootMismatch
            runAsNonRoot: true
            runAsUser: 1000
            seccompProfile:
              type: RuntimeDefault
          restartPolicy: Never
          containers:
            - name: backup
              image: "cask"
              securityContext:
                allowPrivilegeEscalation: false
                capabilities:
                  drop:
                  - ALL
              command: [node, /app/dist/cli/cask.js]
              args:
                - backup
                - "s3://my-backups/cask"
                - --endpoint=https://s3.example.org
                - --keep=7d,4w,12m
                - --every=1d
              envFrom:
                - secretRef: { name: cask-backup }
              env:
                - name: CASK_URL
                  value: http://cask-clients
                - name: CASK_CLUSTER_SECRET
                  valueFrom: { secretKeyRef: { name: cask, key: cluster-secret } }
              volumeMounts: [{ name: tmp, mountPath: /tmp }]
          # A backup needs temporary files, also with readOnlyRootFilesystem.
          volumes: [{ name: tmp, emptyDir: {} }]
