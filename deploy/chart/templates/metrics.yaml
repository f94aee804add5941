{{- if .Values.metrics.podMonitor }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ .Release.Name }}
  labels: {{ toJson .Values.metrics.labels }}
spec:
  selector: { matchLabels: { app: {{ .Release.Name }} } }
  jobLabel: app
  podMetricsEndpoints:
    - { port: http, path: /metrics }
{{- end }}
