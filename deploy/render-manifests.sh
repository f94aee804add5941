#!/bin/sh
# Makes the plain manifests from the chart, in deploy/kubernetes or in the given folder. Needs helm.
set -eu
deploy=$(dirname "$0")
target=${1:-$deploy/kubernetes}

# Four nodes are one more than the replicas, so uploads succeed while one restarts.
render() {
  text=$(helm template cask "$deploy/chart" --show-only "templates/$1" \
    --set image=cask,nodes=4,existingSecret=cask \
    --set backup.target=s3://my-backups/cask,backup.endpoint=https://s3.example.org)
  echo "# deploy/render-manifests.sh makes this file from the chart."
  printf '%s\n' "$text" | grep -v -e '^# Source: ' -e '^$' -e 'helm.sh/chart:' -e 'managed-by: Helm'
}

render cask.yaml >"$target/cask.yaml"
cat >"$target/backup.yaml" <<'END'
# A nightly backup of the cluster in cask.yaml to an S3 bucket. Change the target and the image, then:
#   kubectl create secret generic cask-backup --from-literal=AWS_ACCESS_KEY_ID=… --from-literal=AWS_SECRET_ACCESS_KEY=…
#   kubectl apply -f deploy/kubernetes/backup.yaml
END
render backup.yaml >>"$target/backup.yaml"
