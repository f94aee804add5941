{{- $name := include "cask.fullname" . }}
{{- with .Values.ingress }}
{{- if or .s3Host .consoleHost }}
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: {{ $name }}
  labels: {{- include "cask.labels" (list $) | nindent 4 }}
  annotations: {{- include "cask.texts" (list .annotations) | nindent 4 }}
spec:
  {{- with .className }}
  ingressClassName: {{ quote . }}
  {{- end }}
  {{- if .tlsSecret }}
  tls:
    - secretName: {{ quote .tlsSecret }}
      hosts: {{ list .s3Host .consoleHost | compact | toJson }}
  {{- end }}
  rules:
    {{- range $port, $host := dict "s3" .s3Host "http" .consoleHost }}
    {{- if $host }}
    - host: {{ quote $host }}
      http:
        paths:
          - path: /
            pathType: Prefix
            backend: { service: { name: {{ $name }}-clients, port: { name: {{ $port }} } } }
    {{- end }}
    {{- end }}
{{- end }}
{{- end }}
