{{- with .Values.ingress }}
{{- if or .s3Host .consoleHost }}
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: {{ $.Release.Name }}
  annotations: {{ toJson .annotations }}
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
            backend: { service: { name: {{ $.Release.Name }}-clients, port: { name: {{ $port }} } } }
    {{- end }}
    {{- end }}
{{- end }}
{{- end }}
