{{- if .Values.backup.target }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ .Release.Name }}-backup
spec:
  schedule: {{ quote .Values.backup.schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      # A repeated backup sends only what is still missing.
      backoffLimit: 3
      template:
        metadata:
          # Not "cask": the services would send requests to this pod.
          labels: { app: {{ .Release.Name }}-backup }
        spec:
          restartPolicy: Never
          enableServiceLinks: false
          securityContext: { runAsNonRoot: true, runAsUser: 1000 }
          {{- with .Values.imagePullSecrets }}
          imagePullSecrets: {{ toJson . }}
          {{- end }}
          containers:
            - name: backup
              image: {{ quote .Values.image }}
              command: [node, /app/dist/cli/cask.js]
              args:
                - backup
                - {{ quote .Values.backup.target }}
                {{- with .Values.backup.endpoint }}
                - --endpoint={{ . }}
                {{- end }}
                - --keep={{ .Values.backup.keep }}
                - --every={{ .Values.backup.every }}
              envFrom:
                - secretRef: { name: {{ .Values.backup.existingSecret }} }
              env:
                - name: CASK_URL
                  value: http://{{ .Release.Name }}-clients
                - name: CASK_CLUSTER_SECRET
                  valueFrom: { secretKeyRef: { name: {{ include "cask.secret" . }}, key: cluster-secret } }
{{- end }}
