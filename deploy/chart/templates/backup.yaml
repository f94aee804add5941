{{- $name := include "cask.fullname" . }}
{{- if and .Values.backup.target (not (include "cask.isOn" .Values.backup.continuous)) }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $name }}-backup
  labels: {{- include "cask.labels" (list $) | nindent 4 }}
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
          labels: {{- include "cask.labels" (list $ (dict "app" (print $name "-backup"))) | nindent 12 }}
        spec:
          {{- include "cask.pod" . | nindent 10 }}
          restartPolicy: Never
          containers:
            - name: backup
              {{- include "cask.container" . | nindent 14 }}
              command: [node, /app/dist/cli/cask.js]
              args:
                - backup
                - {{ quote .Values.backup.target }}
                {{- with .Values.backup.endpoint }}
                - --endpoint={{ . }}
                {{- end }}
                - --keep={{ .Values.backup.keep | default "7d,4w,12m" }}
                - --every={{ .Values.backup.every }}
              envFrom:
                - secretRef: { name: {{ .Values.backup.existingSecret }} }
              env:
                - name: CASK_URL
                  value: http://{{ $name }}-clients
                - name: CASK_CLUSTER_SECRET
                  valueFrom: { secretKeyRef: { name: {{ include "cask.secret" . }}, key: cluster-secret } }
              volumeMounts: [{ name: tmp, mountPath: /tmp }]
          # A backup needs temporary files, also with readOnlyRootFilesystem.
          volumes: [{ name: tmp, emptyDir: {} }]
{{- end }}
