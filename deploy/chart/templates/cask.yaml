{{- $name := include "cask.fullname" . }}
{{- $nodes := int .Values.nodes }}
{{- $disks := int (.Values.disks | default 1) }}
{{- $several := gt $disks 1 }}
{{- if and $several (include "cask.isOn" .Values.open) }}{{ fail "several disks need keys: set open to false" }}{{ end }}
{{- $replication := get (.Values.settings | default dict) "CASK_REPLICATION" | default (min 3 (mul $nodes $disks)) }}
{{- $env := dict "CASK_REPLICATION" $replication "CASK_S3_API_PORT" 9000 "CASK_DISK_BACKEND_ROOT" "/data/node" }}
{{- /* Uploads go on while most nodes run. The default is all replicas. */}}
{{- $majority := add1 (div $nodes 2) }}
{{- if lt $majority (int $replication | default $nodes) }}{{ $_ := set $env "CASK_WRITE_QUORUM" $majority }}{{ end }}
{{- /* `cask server` runs a node for each disk, and sets the quorums. */}}
{{- if $several }}{{ $env = dict "CASK_REPLICATION" $replication "CASK_PORT" 8080 "CASK_HISTORY_GIVES_WAY" "false" "CASK_PUBLIC_METRICS" "main" }}{{ end }}
{{- /* A node with neighbors is not ready until it has met one. */}}
{{- if gt $nodes 1 }}{{ $_ := set $env "CASK_NEIGHBORS" (printf "%s-nodes:7946" $name) }}{{ end }}
{{- /* The name of the service lists only running pods. Empty ones must wait for all others before they found a cluster. */}}
{{- if and $several (gt $nodes 1) }}{{ range $i := until $nodes }}
{{- $_ := set $env "CASK_NEIGHBORS" (printf "%s,http://%s-%d.%s-nodes:8080" $env.CASK_NEIGHBORS $name $i $name) }}
{{- end }}{{ end }}
{{- with .Values.buckets }}{{ $_ := set $env "CASK_BUCKETS" (include "cask.list" .) }}{{ end }}
{{- with .Values.publicFolders }}{{ $_ := set $env "CASK_PUBLIC_FOLDERS" (include "cask.list" .) }}{{ end }}
{{- with .Values.ingress }}
{{- with list .s3Host .consoleHost | compact }}{{ $_ := set $env "CASK_ALLOWED_HOSTS" (join "," .) }}{{ end }}
{{- if .consoleHost }}{{ $_ := set $env "CASK_CONSOLE_URL" (printf "%s://%s" (ternary "http" "https" (empty .tlsSecret)) .consoleHost) }}{{ end }}
{{- end }}
{{- if not (include "cask.isOn" .Values.open) }}{{ $_ := set $env "CASK_ACCESS_KEYS_FILE" "/run/secrets/cask/access-keys" }}{{ end }}
{{- $envFrom := .Values.extraEnvFrom | default list }}
{{- with .Values.backup }}{{ if include "cask.isOn" .continuous }}
{{- $args := list (required "backup.continuous needs backup.target" .target) }}
{{- with .endpoint }}{{ $args = append $args (print "endpoint=" .) }}{{ end }}
{{- with .keep }}{{ $args = append $args (print "keep=" . | nospace) }}{{ end }}
{{- $_ := set $env "CASK_BACKUP" (join " " $args) }}
{{- /* Optional, so that a missing secret fails the backup but lets the nodes start. */}}
{{- with .existingSecret }}{{ $envFrom = append $envFrom (dict "secretRef" (dict "name" . "optional" true)) }}{{ end }}
{{- end }}{{ end }}
{{- range $key, $value := .Values.settings }}{{ $_ := set $env $key $value }}{{ end }}
{{- /* A backup needs temporary files, also with readOnlyRootFilesystem. */}}
{{- $needsTmp := hasKey $env "CASK_BACKUP" }}
{{- range .Values.extraVolumeMounts }}{{ if eq (clean .mountPath) "/tmp" }}{{ $needsTmp = false }}{{ end }}{{ end }}
{{- range .Values.extraEnv }}{{ $_ := unset $env .name }}{{ end }}
{{- $service := .Values.service | default dict }}
apiVersion: v1
kind: Service
metadata:
  # Headless: each pod has a DNS name, and the name of the service resolves to all pods. Not "cask": see enableServiceLinks.
  name: {{ $name }}-nodes
  labels: {{- include "cask.labels" (list $) | nindent 4 }}
spec:
  clusterIP: None
  # Nodes must find each other before they are ready.
  publishNotReadyAddresses: true
  selector: { app: {{ $name }} }
  ports:
    - { name: http, port: 8080 }
    - { name: gossip-tcp, port: 7946, protocol: TCP }
    - { name: gossip-udp, port: 7946, protocol: UDP }
---
apiVersion: v1
kind: Service
metadata:
  # For clients: any ready node.
  name: {{ $name }}-clients
  labels: {{- include "cask.labels" (list $) | nindent 4 }}
  {{- with $service.annotations }}
  annotations: {{- include "cask.texts" (list .) | nindent 4 }}
  {{- end }}
spec:
  {{- with $service.type }}
  type: {{ . }}
  {{- end }}
  selector: { app: {{ $name }} }
  ports:
    - { name: http, port: 80, targetPort: 8080 }
    - { name: s3, port: 9000 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels: {{- include "cask.labels" (list $) | nindent 4 }}
spec:
  # Only one pod at a time may be evicted, so that at most one replica of a blob is unavailable.
  maxUnavailable: 1
  selector: { matchLabels: { app: {{ $name }} } }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "cask.labels" (list $) | nindent 4 }}
  {{- with .Values.annotations }}
  annotations: {{- include "cask.texts" (list .) | nindent 4 }}
  {{- end }}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ $nodes }}
  # A restarted node gets what it has missed, before the next one stops.
  minReadySeconds: 15
  podManagementPolicy: Parallel
  selector: { matchLabels: { app: {{ $name }} } }
  template:
    metadata:
      labels: {{- include "cask.labels" (list $ .Values.podLabels (dict "app" $name)) | nindent 8 }}
      {{- /* Nodes restart when keys change. */}}
      {{- $checksum := dict "checksum/keys" (list .Values.adminSecret .Values.keys | toJson | sha256sum | trunc 8) }}
      {{- with list .Values.podAnnotations (ternary $checksum dict (empty .Values.existingSecret)) | compact }}
      annotations: {{- include "cask.texts" . | nindent 8 }}
      {{- end }}
    spec:
      {{- include "cask.pod" . | nindent 6 }}
      terminationGracePeriodSeconds: 30
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- include "cask.texts" (list .) | nindent 8 }}
      {{- end }}
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints: {{ toJson . }}
      {{- end }}
      {{- $affinity := deepCopy (.Values.affinity | default dict) }}
      {{- /* Replicas on the same machine would be lost together. */}}
      {{- if include "cask.isOn" .Values.oneNodePerMachine }}
      {{- $rule := dict "labelSelector" (dict "matchLabels" (dict "app" $name)) "topologyKey" "kubernetes.io/hostname" }}
      {{- $apart := $affinity.podAntiAffinity | default dict }}
      {{- $required := "requiredDuringSchedulingIgnoredDuringExecution" }}
      {{- $_ := set $affinity "podAntiAffinity" (set $apart $required (append (get $apart $required | default list) $rule)) }}
      {{- end }}
      {{- with $affinity }}
      affinity: {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: cask
          {{- include "cask.container" . | nindent 10 }}
          {{- if $several }}
          args: [server, "/disk{1...{{ $disks }}}"]
          {{- else }}
          # Without arguments, a MINIO_* variable would start `cask server`, which has other ports.
          args: [/app/dist/main.js]
          {{- end }}
          ports:
            - { name: http, containerPort: 8080 }
            - { containerPort: 9000 }
            - { containerPort: 7946, protocol: TCP }
            - { containerPort: 7946, protocol: UDP }
          env:
            {{- /* Helm 4 refuses a variable that is listed twice, so one that a later entry replaces is left out. */}}
            {{- /* It must stay if that entry or an earlier one refers to it. */}}
            {{- $extra := dict }}
            {{- $valuesSoFar := "" }}
            {{- range .Values.extraEnv }}
            {{- $valuesSoFar = print $valuesSoFar " " .value }}
            {{- if not (contains (printf "$(%s)" .name) $valuesSoFar) }}{{ $_ := set $extra .name true }}{{ end }}
            {{- end }}
            {{- $replaced := concat (keys $env) (keys $extra) }}
            {{- /* Other entries refer to these two, so they get another name instead. */}}
            {{- $podName := ternary "CHART_POD_NAME" "CASK_UUID" (has "CASK_UUID" $replaced) }}
            {{- $podIp := ternary "CHART_POD_IP" "POD_IP" (has "POD_IP" $replaced) }}
            - name: {{ $podName }} # the name of the pod, which never changes
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            {{- if and $several (gt $nodes 1) (not (has "CASK_ZONE" $replaced)) }}
            - { name: CASK_ZONE, value: $({{ $podName }}) }
            {{- end }}
            {{- if not (has "CASK_BASE_URL" $replaced) }}
            - name: CASK_BASE_URL
              value: http://$({{ $podName }}).{{ $name }}-nodes:8080
            {{- end }}
            - name: {{ $podIp }}
              valueFrom: { fieldRef: { fieldPath: status.podIP } }
            {{- if not (has "CASK_GOSSIP_ADVERTISE" $replaced) }}
            - name: CASK_GOSSIP_ADVERTISE # the DNS name of a new pod may not resolve yet
              value: "[$({{ $podIp }})]:7946" # the brackets are for IPv6
            {{- end }}
            {{- range $key, $value := omit $env "CASK_CLUSTER_SECRET_FILE" "CASK_CLUSTER_SECRET_OLD_FILE" }}
            {{- if not (hasKey $extra $key) }}
            - name: {{ $key }}
              value: {{ include "cask.text" $value | replace "$" "$$" | quote }}
            {{- end }}
            {{- end }}
            {{- if not (hasKey $extra "CASK_CLUSTER_SECRET_FILE") }}
            - name: CASK_CLUSTER_SECRET_FILE
              value: /run/secrets/cask/cluster-secret
            {{- end }}
            {{- if not (hasKey $extra "CASK_CLUSTER_SECRET_OLD_FILE") }}
            - name: CASK_CLUSTER_SECRET_OLD_FILE # exists only while the secret is being changed
              value: /run/secrets/cask/cluster-secret-old
            {{- end }}
            {{- range .Values.extraEnv }}
            - {{ toJson . }}
            {{- end }}
          {{- with $envFrom }}
          envFrom: {{ toJson . }}
          {{- end }}
          {{- with .Values.resources }}
          resources: {{ toJson . }}
          {{- end }}
          # The service sends requests for a moment after the pod is told to stop.
          lifecycle: { preStop: { exec: { command: [sleep, "5"] } } }
          # A node with many files lists them before it responds. It is not restarted for 30 minutes.
          startupProbe:
            httpGet: { path: {{ ternary "/minio/health/live, port: 9000" "/healthz, port: 8080" $several }} }
            periodSeconds: 5
            failureThreshold: 360
          livenessProbe:
            httpGet: { path: {{ ternary "/minio/health/live, port: 9000" "/healthz, port: 8080" $several }} }
            periodSeconds: 10
            failureThreshold: 6
          {{- /* The last pod alive still serves downloads on its main port, so it must stay in the service. */}}
          readinessProbe:
            httpGet: { path: {{ ternary "'/minio/health/ready?port=main', port: 9000" "/readyz, port: 8080" $several }} }
            periodSeconds: 5
          volumeMounts:
            {{- range $i := until $disks }}
            - { name: data{{ if $several }}{{ add1 $i }}{{ end }}, mountPath: {{ ternary (print "/disk" (add1 $i)) "/data" $several }} }
            {{- end }}
            - { name: secrets, mountPath: /run/secrets/cask, readOnly: true }
            {{- if $needsTmp }}
            - { name: backup-tmp, mountPath: /tmp }
            {{- end }}
            {{- range .Values.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
      volumes:
        - name: secrets
          secret: { secretName: {{ include "cask.secret" . }} }
        {{- if $needsTmp }}
        - { name: backup-tmp, emptyDir: {} }
        {{- end }}
        {{- range .Values.extraVolumes }}
        - {{ toJson . }}
        {{- end }}
  volumeClaimTemplates:
    {{- range $i := until $disks }}
    - metadata: { name: data{{ if $several }}{{ add1 $i }}{{ end }} }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: {{ $.Values.storage.size }} } }
        {{- with $.Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
    {{- end }}
