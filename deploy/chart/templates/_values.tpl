{{- /* Helm would write a large number as 1e+06. */}}
{{- define "cask.text" }}{{ if kindIs "float64" . }}{{ toJson . }}{{ else }}{{ . }}{{ end }}{{ end }}

{{- define "cask.list" }}
{{- if kindIs "slice" . }}{{ range $i, $item := compact . }}{{ if $i }},{{ end }}{{ include "cask.text" $item }}{{ end }}
{{- else }}{{ . }}{{ end }}
{{- end }}

{{- /* Merges a list of maps, of which the last wins. Kubernetes takes only strings in labels and annotations. */}}
{{- define "cask.texts" }}
{{- $all := dict }}
{{- range compact . }}{{ range $key, $value := . }}
{{- if not (kindIs "invalid" $value) }}{{ $_ := set $all $key (include "cask.text" $value) }}{{ end }}
{{- end }}{{ end }}
{{- toYaml $all }}
{{- end }}

{{- /* Takes a switch, and is empty if it is off. To a template, the string "false" is true. */}}
{{- define "cask.isOn" }}{{ if has (toString . | lower) (list "true" "yes" "on" "1") }}true{{ end }}{{ end }}

{{- /*
Takes defaults and the user's map, in which null removes a field. Defaults in values.yaml would not reach a release
that is upgraded with --reuse-values.
*/}}
{{- define "cask.overridden" }}
{{- $all := first . }}
{{- range $key, $value := last . }}
{{- if kindIs "invalid" $value }}{{ $_ := unset $all $key }}{{ else }}{{ $_ := set $all $key $value }}{{ end }}
{{- end }}
{{- toYaml $all }}
{{- end }}
