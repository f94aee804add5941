{{- /*
A tool that only renders the chart can't look up an installation under the bare name of the release, so this job looks
for its service. Argo CD runs the hook before it applies or prunes anything. Helm never runs it: an upgrade doesn't render it.
*/}}
{{- $name := include "cask.fullname" . }}
{{- if and .Release.IsInstall (ne $name .Release.Name) (not (or .Values.fullnameOverride .Values.nameOverride)) }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-name-check
  labels: {{- include "cask.labels" (list $) | nindent 4 }}
  annotations: { helm.sh/hook: pre-upgrade, helm.sh/hook-delete-policy: "before-hook-creation,hook-succeeded" }
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 300
  ttlSecondsAfterFinished: 600
  template:
    metadata:
      labels: {{- include "cask.labels" (list $ (dict "app" (print $name "-name-check"))) | nindent 8 }}
    spec:
      {{- /* The service account may not exist before the first sync. */}}
      {{- omit (include "cask.pod" . | fromYaml) "enableServiceLinks" "serviceAccountName" | toYaml | nindent 6 }}
      enableServiceLinks: true
      restartPolicy: Never
      containers:
        - name: name-check
          {{- include "cask.container" . | nindent 10 }}
          {{- with .Values.resources }}
          resources: {{ toJson . }}
          {{- end }}
          {{- $variable := print (.Release.Name | upper | replace "-" "_") "_CLIENTS_SERVICE_PORT_S3" }}
          {{- $message := printf "cask is installed as %s, and would start with empty volumes as %s: set fullnameOverride=%[1]s" .Release.Name $name }}
          command: {{ list "sh" "-c" (printf "if printenv %s >/dev/null; then echo '%s'; exit 1; fi" $variable $message) | toRawJson }}
          terminationMessagePolicy: FallbackToLogsOnError
{{- end }}
