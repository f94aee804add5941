{{- /* The properties of values.schema.json, which a template can't read. A test compares the two. */}}
{{- define "cask.knownValues" }}
global enabled image imagePullPolicy imagePullSecrets nameOverride fullnameOverride nodes oneNodePerMachine disks
storage buckets publicFolders adminSecret keys clusterSecret existingSecret open settings extraEnv extraEnvFrom
extraVolumes extraVolumeMounts commonLabels annotations podLabels podAnnotations podSecurityContext securityContext
serviceAccountName resources nodeSelector tolerations affinity topologySpreadConstraints priorityClassName service
ingress metrics backup
storage.size storage.className
resources.limits resources.requests resources.claims
service.type service.annotations
ingress.s3Host ingress.consoleHost ingress.className ingress.annotations ingress.tlsSecret
metrics.podMonitor metrics.labels
backup.target backup.endpoint backup.existingSecret backup.continuous backup.schedule backup.every backup.keep
{{- end }}

{{- /* A warning that names the values that the chart does not know. It is empty if there are none. */}}
{{- define "cask.unknownValues" }}
{{- $text := include "cask.knownValues" . }}
{{- $known := regexFindAll `\S+` $text -1 }}
{{- $unknown := list }}
{{- range $name, $value := .Values }}
{{- if not (has $name $known) }}{{ $unknown = append $unknown $name }}
{{- else if and (kindIs "map" $value) (contains (print "\n" $name ".") $text) }}
{{- range $field, $_ := $value }}
{{- $path := print $name "." $field }}
{{- if not (has $path $known) }}{{ $unknown = append $unknown $path }}{{ end }}
{{- end }}
{{- end }}
{{- end }}
{{- with $unknown }}WARNING: the chart does not know these values, and they have no effect: {{ toJson . }}{{ end }}
{{- end }}
