{{- define "cask.secret" }}{{ .Values.existingSecret | default .Release.Name }}{{ end }}

{{- /* Helm would write a large number as 1e+06. */}}
{{- define "cask.text" }}{{ if kindIs "float64" . }}{{ toJson . }}{{ else }}{{ . }}{{ end }}{{ end }}
