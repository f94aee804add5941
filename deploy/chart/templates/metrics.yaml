{{- $name := include "cask.fullname" . }}
{{- if include "cask.isOn" .Values.metrics.podMonitor }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}
  labels: {{- include "cask.labels" (list $ .Values.metrics.labels) | nindent 4 }}
spec:
  selector: { matchLabels: { app: {{ $name }} } }
  jobLabel: app
  podMetricsEndpoints:
    - { port: http, path: /metrics }
{{- end }}
