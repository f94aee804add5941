{{- /* What the pods of the nodes and of the backup share. The defaults meet the "restricted" Pod Security Standard. */}}
{{- define "cask.pod" -}}
# Kubernetes would set CASK_PORT=tcp://… for a service named "cask".
enableServiceLinks: false
{{- $security := dict "runAsNonRoot" true "runAsUser" 1000 "fsGroup" 1000 "seccompProfile" (dict "type" "RuntimeDefault") }}
{{- /* Otherwise Kubernetes changes the owner of each file at each start, which takes long with many files. */}}
{{- $_ := set $security "fsGroupChangePolicy" "OnRootMismatch" }}
securityContext: {{- include "cask.overridden" (list $security .Values.podSecurityContext) | nindent 2 }}
{{- range $field := list "imagePullSecrets" "serviceAccountName" "priorityClassName" "tolerations" }}
{{- with get $.Values $field }}
{{ $field }}: {{ toJson . }}
{{- end }}
{{- end }}
{{- end }}

{{- define "cask.container" -}}
image: {{ quote .Values.image }}
{{- with .Values.imagePullPolicy }}
imagePullPolicy: {{ . }}
{{- end }}
{{- $security := dict "allowPrivilegeEscalation" false "capabilities" (dict "drop" (list "ALL")) }}
securityContext: {{- include "cask.overridden" (list $security .Values.securityContext) | nindent 2 }}
{{- end }}
