# Build the image from the repository, and push it to your registry.
image: cask:latest
imagePullPolicy: ""
imagePullSecrets: []

# Objects are named after the release: RELEASE, or as a subchart RELEASE-cask. These give RELEASE-NAME and NAME.
# The volumes belong to the name, so don't change it after the installation.
nameOverride: ""
fullnameOverride: ""

# With three or more nodes, one may be down. Drain the last nodes before you lower the number.
nodes: 1
# False lets nodes share a machine, for tests. Their replicas would be lost together.
oneNodePerMachine: true

# The disks of each pod. With several, a pod runs a node for each, and is their zone.
# Kubernetes can't change these values after the installation.
disks: 1
storage:
  size: 100Gi
  className: ""

# Each start creates what is missing, and deletes nothing.
buckets: []
# Everybody may read these, such as "site" or "uploads/avatars".
publicFolders: []

# The key "admin" always exists. Its secret is random unless you set it.
adminSecret: ""
# More keys, such as { name: app, secret: A-LONG-SECRET, right: write, bucket: uploads }. Without a bucket: all buckets.
keys: []
# Nodes authenticate each other and encrypt stored access keys with it. By default, it is derived from adminSecret at the
# installation, or else random.
clusterSecret: ""
# Your own secret with "cluster-secret" and "access-keys" (NAME:SECRET:RIGHT on each line), in place of the three above.
# Tools that only render the chart, such as Argo CD, need this or adminSecret: random secrets would change at each sync.
existingSecret: ""
# True: there are no keys, and everybody who reaches a node may read and write.
open: false

# More CASK_* variables. They win over those of the chart.
settings: {}
# As in a pod, such as { name: CASK_ENCRYPTION_KEYS, valueFrom: { secretKeyRef: { name: my-keys, key: cask } } }.
extraEnv: []
# Such as { secretRef: { name: my-settings } }. The variables of the chart win over these.
extraEnvFrom: []
extraVolumes: []
extraVolumeMounts: []

# For all objects.
commonLabels: {}
# For the StatefulSet, and for its pods.
annotations: {}
podLabels: {}
podAnnotations: {}

# Pods run as the user 1000, and meet the "restricted" Pod Security Standard. A field here replaces the default, and null
# removes it. OpenShift needs { runAsUser: null, fsGroup: null }.
podSecurityContext: {}
securityContext: {}
serviceAccountName: ""

# cask fits itself to a memory limit. Take it from the sizing table in docs/performance.md: for 100,000 objects on one disk,
# { requests: { memory: 256Mi }, limits: { memory: 256Mi } }. Add 128Mi for each further disk, and for a continuous backup.
resources: {}
nodeSelector: {}
tolerations: []
affinity: {}
topologySpreadConstraints: []
priorityClassName: ""

# The service for clients, with S3 and the console.
service:
  # ClusterIP unless you choose NodePort or LoadBalancer.
  type: ""
  annotations: {}

# There is an ingress if you name a host.
ingress:
  s3Host: ""
  consoleHost: ""
  className: ""
  # Many controllers need one to accept large uploads.
  annotations: {}
  tlsSecret: ""

metrics:
  # Needs the Prometheus operator.
  podMonitor: false
  labels: {}

# There is a backup if you name a target, such as s3://my-backups/cask.
backup:
  target: ""
  endpoint: ""
  # Has AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY for the target. With CASK_BACKUP_PASSWORD in it, a new target is
  # encrypted.
  existingSecret: cask-backup
  # The default is 7d,4w,12m, by which a continuous backup prunes only its own snapshots.
  keep: ""
  # True: the nodes save their changes every minute (CASK_BACKUP). False: a CronJob makes snapshots.
  continuous: false
  # Only for the CronJob. The dashboard warns if its backups are rarer than "every".
  schedule: "0 2 * * *"
  every: 1d
