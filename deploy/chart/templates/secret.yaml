{{- $name := include "cask.fullname" . }}
{{- if and (or .Values.existingSecret (include "cask.isOn" .Values.open)) (or .Values.keys .Values.adminSecret) }}
{{- fail "keys and adminSecret have no effect with existingSecret or open: remove one of them" }}
{{- end }}
{{- if and .Values.existingSecret .Values.clusterSecret }}
{{- fail "clusterSecret has no effect with existingSecret: remove one of them" }}
{{- end }}
{{- if not .Values.existingSecret }}
{{- $former := (lookup "v1" "Secret" .Release.Namespace $name).data | default dict }}
{{- $admin := include "cask.text" (.Values.adminSecret | default (get $former "admin-secret" | b64dec) | default (randAlphaNum 32)) }}
{{- $cluster := get $former "cluster-secret" | b64dec | default .Values.clusterSecret }}
{{- if and .Values.clusterSecret (ne $cluster .Values.clusterSecret) }}
{{- fail "clusterSecret differs from the installed one, which stored access keys need: see \"Changing secrets\" in deploy/README.md" }}
{{- end }}
{{- /* `helm template` finds no former secret, and must give the same one each time. derivePassword uses scrypt. */}}
{{- if and (not $cluster) .Values.adminSecret }}
{{- $cluster = derivePassword 1 "maximum" $admin $name "cask cluster secret" | sha256sum }}
{{- end }}
{{- $lines := list (printf "admin:%s:admin" $admin) }}
{{- range .Values.keys }}
{{- $fields := list (required "each key needs a name" .name) (include "cask.text" (.secret | default "")) (required "each key needs a right" .right) }}
{{- if omit . "name" "secret" "right" "bucket" }}{{ fail "a key has only name, secret, right and bucket" }}{{ end }}
{{- $lines = append $lines (join ":" (concat $fields (compact (list (include "cask.text" (.bucket | default "")))))) }}
{{- end }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{- include "cask.labels" (list $) | nindent 4 }}
  # The disks outlast the release, and the keys on them are encrypted with the cluster secret.
  annotations: { helm.sh/resource-policy: keep }
data:
  cluster-secret: {{ $cluster | default (randAlphaNum 48) | b64enc | quote }}
  admin-secret: {{ $admin | b64enc | quote }}
  access-keys: {{ join "\n" $lines | b64enc | quote }}
{{- end }}
