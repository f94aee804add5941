# A base for Kustomize. Create the secret once, then apply it, or an overlay that changes the image, the number of nodes or
# the size of their disks:
#   kubectl create secret generic cask --from-literal=cluster-secret="$(openssl rand -hex 24)" \
#     --from-literal=access-keys="admin:$(openssl rand -hex 24):admin"
#   kubectl apply -k deploy/kubernetes
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [cask.yaml]
images:
  - name: cask
    newTag: latest
