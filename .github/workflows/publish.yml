# Publishes the image, the chart and the package for a tag that `npm run release` has made and tested.
# The repository needs the variable REGISTRY (HOST/OWNER), and the secrets REGISTRY_USER and REGISTRY_PASSWORD.
name: publish
on:
  push:
    tags: ["v*"]
permissions:
  contents: write
jobs:
  publish:
    runs-on: ubuntu-latest
    env:
      REGISTRY: ${{ vars.REGISTRY }}
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-node@v4
        with: { node-version: 24 }
      - uses: docker/setup-qemu-action@v3
      - uses: docker/setup-buildx-action@v3
      - uses: azure/setup-helm@v4
      - name: Make the package
        run: |
          test "$GITHUB_REF_NAME" = "v$(node -p 'require("./package.json").version')"
          npm ci
          npm pack
      - name: Publish the image and the chart
        env:
          NAME: ${{ secrets.REGISTRY_USER }}
          PASSWORD: ${{ secrets.REGISTRY_PASSWORD }}
        run: |
          image=$REGISTRY/cask:${GITHUB_REF_NAME#v}
          printenv PASSWORD | docker login "${REGISTRY%%/*}" --username "$NAME" --password-stdin
          printenv PASSWORD | helm registry login "${REGISTRY%%/*}" --username "$NAME" --password-stdin
          docker buildx build --platform linux/amd64,linux/arm64 --build-arg CASK_COMMIT="${GITHUB_SHA::8}" --tag "$image" --push .
          sed -i "s|^image: .*|image: $image|" deploy/chart/values.yaml
          helm package deploy/chart --destination release
          helm push release/cask-*.tgz "oci://$REGISTRY/charts"
      - name: Publish the package
        env:
          GH_TOKEN: ${{ github.token }}
        run: gh release create "$GITHUB_REF_NAME" cask-*.tgz --notes "See CHANGELOG.md."
