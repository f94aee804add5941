{{- $nodes := int .Values.nodes }}
{{- if lt $nodes 1 }}{{ fail "nodes must be 1 or more" }}{{ end }}
{{- $disks := int (.Values.disks | default 1) }}
{{- $several := gt $disks 1 }}
{{- if and $several .Values.open }}{{ fail "several disks need keys: set open to false" }}{{ end }}
{{- $replication := get .Values.settings "CASK_REPLICATION" | default (min 3 (mul $nodes $disks)) }}
{{- $env := dict "CASK_REPLICATION" $replication "CASK_S3_API_PORT" 9000 "CASK_DISK_BACKEND_ROOT" "/data/node" }}
{{- /* More than half of the nodes keeps reads consistent. The default is all replicas. */}}
{{- $majority := add1 (div $nodes 2) }}
{{- if lt $majority (int $replication | default $nodes) }}{{ $_ := set $env "CASK_WRITE_QUORUM" $majority }}{{ end }}
{{- if and (gt $nodes 3) (gt $majority (int $replication)) }}{{ $_ := set $env "CASK_NAMES_QUORUM" "majority" }}{{ end }}
{{- /* `cask server` runs a node for each disk, and sets the quorums. */}}
{{- if $several }}{{ $env = dict "CASK_REPLICATION" $replication "CASK_PORT" 8080 "CASK_HISTORY_GIVES_WAY" "false" "CASK_PUBLIC_METRICS" "main" }}{{ end }}
{{- /* A node with neighbors is not ready until it has met one. */}}
{{- if gt $nodes 1 }}{{ $_ := set $env "CASK_NEIGHBORS" (printf "%s-nodes:7946" .Release.Name) }}{{ end }}
{{- /* The name of the service lists only running pods. Empty ones must wait for all others before they found a cluster. */}}
{{- if and $several (gt $nodes 1) }}{{ range $i := until $nodes }}
{{- $_ := set $env "CASK_NEIGHBORS" (printf "%s,http://%s-%d.%s-nodes:8080" $env.CASK_NEIGHBORS $.Release.Name $i $.Release.Name) }}
{{- end }}{{ end }}
{{- with .Values.buckets }}{{ $_ := set $env "CASK_BUCKETS" (join "," .) }}{{ end }}
{{- with .Values.publicFolders }}{{ $_ := set $env "CASK_PUBLIC_FOLDERS" (join "," .) }}{{ end }}
{{- with .Values.ingress }}
{{- with list .s3Host .consoleHost | compact }}{{ $_ := set $env "CASK_ALLOWED_HOSTS" (join "," .) }}{{ end }}
{{- if .consoleHost }}{{ $_ := set $env "CASK_CONSOLE_URL" (printf "%s://%s" (ternary "http" "https" (empty .tlsSecret)) .consoleHost) }}{{ end }}
{{- end }}
{{- if not .Values.open }}{{ $_ := set $env "CASK_ACCESS_KEYS_FILE" "/run/secrets/cask/access-keys" }}{{ end }}
{{- range $name, $value := .Values.settings }}{{ $_ := set $env $name $value }}{{ end }}
apiVersion: v1
kind: Service
metadata:
  # Headless: each pod has a DNS name, and the name of the service resolves to all pods. Not "cask": see enableServiceLinks.
  name: {{ .Release.Name }}-nodes
spec:
  clusterIP: None
  # Nodes must find each other before they are ready.
  publishNotReadyAddresses: true
  selector: { app: {{ .Release.Name }} }
  ports:
    - { name: http, port: 8080 }
    - { name: gossip-tcp, port: 7946, protocol: TCP }
    - { name: gossip-udp, port: 7946, protocol: UDP }
---
apiVersion: v1
kind: Service
metadata:
  # For clients: any ready node.
  name: {{ .Release.Name }}-clients
spec:
  selector: { app: {{ .Release.Name }} }
  ports:
    - { name: http, port: 80, targetPort: 8080 }
    - { name: s3, port: 9000 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name }}
spec:
  # Only one pod at a time may be evicted, so that at most one replica of a blob is unavailable.
  maxUnavailable: 1
  selector: { matchLabels: { app: {{ .Release.Name }} } }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
spec:
  serviceName: {{ .Release.Name }}-nodes
  replicas: {{ $nodes }}
  # A restarted node gets what it has missed, before the next one stops.
  minReadySeconds: 15
  podManagementPolicy: Parallel
  selector: { matchLabels: { app: {{ .Release.Name }} } }
  template:
    metadata:
      labels: { app: {{ .Release.Name }} }
      {{- if not .Values.existingSecret }}
      # Nodes restart when keys change.
      annotations: { checksum/keys: {{ list .Values.adminSecret .Values.keys | toJson | sha256sum | trunc 8 | quote }} }
      {{- end }}
    spec:
      # Kubernetes would set CASK_PORT=tcp://… for a service named "cask".
      enableServiceLinks: false
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        fsGroup: 1000
        # Otherwise Kubernetes changes the owner of each file at each start, which takes long with many files.
        fsGroupChangePolicy: OnRootMismatch
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{ toJson . }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{ toJson . }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{ toJson . }}
      {{- end }}
      {{- if .Values.oneNodePerMachine }}
      affinity:
        podAntiAffinity:
          # Replicas on the same machine would be lost together.
          requiredDuringSchedulingIgnoredDuringExecution:
            - labelSelector: { matchLabels: { app: {{ .Release.Name }} } }
              topologyKey: kubernetes.io/hostname
      {{- end }}
      containers:
        - name: cask
          image: {{ quote .Values.image }}
          {{- if $several }}
          args: [server, "/disk{1...{{ $disks }}}"]
          {{- end }}
          ports:
            - { name: http, containerPort: 8080 }
            - { containerPort: 9000 }
            - { containerPort: 7946, protocol: TCP }
            - { containerPort: 7946, protocol: UDP }
          env:
            - name: CASK_UUID # the name of the pod, which never changes
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            {{- if and $several (gt $nodes 1) }}
            - { name: CASK_ZONE, value: $(CASK_UUID) }
            {{- end }}
            - name: CASK_BASE_URL
              value: http://$(CASK_UUID).{{ .Release.Name }}-nodes:8080
            - name: POD_IP
              valueFrom: { fieldRef: { fieldPath: status.podIP } }
            - name: CASK_GOSSIP_ADVERTISE # the DNS name of a new pod may not resolve yet
              value: "[$(POD_IP)]:7946" # the brackets are for IPv6
            {{- range $name, $value := $env }}
            - name: {{ $name }}
              value: {{ include "cask.text" $value | replace "$" "$$" | quote }}
            {{- end }}
            - name: CASK_CLUSTER_SECRET_FILE
              value: /run/secrets/cask/cluster-secret
            - name: CASK_CLUSTER_SECRET_OLD_FILE # exists only while the secret is being changed
              value: /run/secrets/cask/cluster-secret-old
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
          readinessProbe:
            httpGet: { path: {{ ternary "/minio/health/ready, port: 9000" "/readyz, port: 8080" $several }} }
            periodSeconds: 5
          volumeMounts:
            {{- range $i := until $disks }}
            - { name: data{{ if $several }}{{ add1 $i }}{{ end }}, mountPath: {{ ternary (print "/disk" (add1 $i)) "/data" $several }} }
            {{- end }}
            - { name: secrets, mountPath: /run/secrets/cask, readOnly: true }
      volumes:
        - name: secrets
          secret: { secretName: {{ include "cask.secret" . }} }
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
