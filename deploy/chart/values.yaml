# Build the image from the repository, and push it to your registry.
image: cask:latest
imagePullSecrets: []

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
# Your own secret with "cluster-secret" and "access-keys" (NAME:SECRET:RIGHT on each line), in place of the two above.
# Tools that only render the chart, such as Argo CD, need it: they would make new random secrets each time.
existingSecret: ""
# True: there are no keys, and everybody who reaches a node may read and write.
open: false

# More CASK_* variables. They win over those of the chart. With IPv6, set CASK_HOST: "::".
settings: {}

resources: {}
nodeSelector: {}
tolerations: []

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
  # Has AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY for the target.
  existingSecret: cask-backup
  schedule: "0 2 * * *"
  # The dashboard warns if backups are rarer.
  every: 1d
  keep: 7d,4w,12m
