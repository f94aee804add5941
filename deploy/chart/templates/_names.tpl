{{- /* The published chart is called cask-chart. */}}
{{- define "cask.chart" }}{{ .Chart.Name | trimSuffix "-chart" | lower }}{{ end }}
{{- define "cask.name" }}{{ .Values.nameOverride | default (include "cask.chart" .) }}{{ end }}

{{- /*
The name of the StatefulSet, the prefix of all other names, and the value of the selector. The volumes belong to it, so
an installation under the bare name of the release keeps that name. A CronJob's name has at most 52 characters.
*/}}
{{- define "cask.fullname" }}
{{- $name := .Release.Name }}
{{- if .Values.fullnameOverride }}{{ $name = .Values.fullnameOverride }}
{{- else if or .Values.nameOverride (contains "/charts/" .Template.BasePath) }}
{{- $name = printf "%s-%s" $name (include "cask.name" .) }}
{{- if gt (len $name) 45 }}{{ $name = printf "%s-%s" (trunc 36 $name) (sha256sum $name | trunc 8) }}{{ end }}
{{- end }}
{{- if and (ne $name .Release.Name) (include "cask.hasBareName" .) }}
{{- if or .Values.fullnameOverride .Values.nameOverride }}
{{- fail (printf "cask is installed as %s, and would start with empty volumes as %s: set fullnameOverride=%[1]s" .Release.Name $name) }}
{{- end }}
{{- $name = .Release.Name }}
{{- end }}
{{- $name }}
{{- end }}

{{- /* The secret outlasts `helm uninstall`. Objects with another chart label belong to another alias of this chart. */}}
{{- define "cask.hasBareName" }}
{{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name }}
{{- $found := dict }}
{{- if eq (dig "spec" "serviceName" "" $set) (print .Release.Name "-nodes") }}{{ $found = $set }}
{{- else if not .Values.existingSecret }}
{{- $secret := lookup "v1" "Secret" .Release.Namespace .Release.Name }}
{{- if and (dig "data" "cluster-secret" "" $secret) (dig "data" "access-keys" "" $secret) }}{{ $found = $secret }}{{ end }}
{{- end }}
{{- $label := dig "metadata" "labels" "helm.sh/chart" "" $found }}
{{- if and $found (regexMatch (printf `^($|%s-\d+\.)` (include "cask.chart" .)) $label) }}true{{ end }}
{{- end }}

{{- define "cask.secret" }}{{ .Values.existingSecret | default (include "cask.fullname" .) }}{{ end }}

{{- /* Takes the root context, and any maps of further labels. Selectors are immutable, and use none of these. */}}
{{- define "cask.labels" }}
{{- $root := first . }}
{{- $labels := dict "app.kubernetes.io/name" (include "cask.name" $root) "app.kubernetes.io/instance" $root.Release.Name }}
{{- $_ := set $labels "app.kubernetes.io/managed-by" $root.Release.Service }}
{{- $_ := set $labels "helm.sh/chart" (printf "%s-%s" (include "cask.chart" $root) $root.Chart.Version | replace "+" "_") }}
{{- include "cask.texts" (concat (list $labels $root.Values.commonLabels) (rest .)) }}
{{- end }}
