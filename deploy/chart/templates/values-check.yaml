{{- /* Other charts have these values. Ignoring them would give less redundancy or more exposure than was asked for. */}}
{{- range $name := list "replicas" "replicaCount" }}
{{- if gt (int (get $.Values $name)) (int $.Values.nodes) }}
{{- fail (printf "the chart does not know %s: set nodes instead" $name) }}
{{- end }}
{{- end }}
{{- $ingress := .Values.ingress | default dict }}
{{- if or $ingress.s3Host $ingress.consoleHost }}
{{- if and (hasKey $ingress "enabled") (not (include "cask.isOn" $ingress.enabled)) }}
{{- fail "the chart does not know ingress.enabled: to have no ingress, remove ingress.s3Host and ingress.consoleHost" }}
{{- end }}
{{- if and $ingress.tls (not $ingress.tlsSecret) }}
{{- fail "the chart does not know ingress.tls: set ingress.tlsSecret instead" }}
{{- end }}
{{- end }}
{{- /* `helm template` prints no notes. */}}
{{- with include "cask.unknownValues" . }}
# {{ . }}
{{- end }}
