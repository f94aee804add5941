{{- if and (or .Values.existingSecret .Values.open) (or .Values.keys .Values.adminSecret) }}
{{- fail "keys and adminSecret have no effect with existingSecret or open: remove one of them" }}
{{- end }}
{{- if not .Values.existingSecret }}
{{- $former := (lookup "v1" "Secret" .Release.Namespace .Release.Name).data | default dict }}
{{- $admin := include "cask.text" (.Values.adminSecret | default (get $former "admin-secret" | b64dec) | default (randAlphaNum 32)) }}
{{- $lines := list (printf "admin:%s:admin" $admin) }}
{{- range .Values.keys }}
{{- $fields := list (required "each key needs a name" .name) (include "cask.text" (.secret | default "")) (required "each key needs a right" .right) }}
{{- if omit . "name" "secret" "right" "bucket" }}{{ fail "a key has only name, secret, right and bucket" }}{{ end }}
{{- $lines = append $lines (join ":" (concat $fields (compact (list .bucket)))) }}
{{- end }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ .Release.Name }}
  # The disks outlast the release, and the keys on them are encrypted with the cluster secret.
  annotations: { helm.sh/resource-policy: keep }
data:
  cluster-secret: {{ get $former "cluster-secret" | default (randAlphaNum 48 | b64enc) | quote }}
  admin-secret: {{ $admin | b64enc | quote }}
  access-keys: {{ join "\n" $lines | b64enc | quote }}
{{- end }}
