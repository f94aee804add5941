# Publishes the image, the chart and the package for a tag that `npm run release` has made and tested.
# The repository needs the variable REGISTRY (HOST/OWNER), and the secrets REGISTRY_USER and REGISTRY_PASSWORD.
name: publish
on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]
permissions:
  contents: read
jobs:
  test:
    uses: ./.github/workflows/test.yml
  publish:
    needs: test
    permissions:
      contents: write
    runs-on: ubuntu-latest
    env:
      REGISTRY: ${{ vars.REGISTRY }}
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-node@v7
        with: { node-version: 26 }
      - uses: docker/setup-qemu-action@v4
      - uses: docker/setup-buildx-action@v4
      - uses: azure/setup-helm@v5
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
          charts=${REGISTRY/#docker.io/registry-1.docker.io}
          printenv PASSWORD | docker login "${REGISTRY%%/*}" --username "$NAME" --password-stdin
          printenv PASSWORD | helm registry login "${charts%%/*}" --username "$NAME" --password-stdin
          docker buildx build --platform linux/amd64,linux/arm64 --build-arg CASK_COMMIT="${GITHUB_SHA::8}" \
            --tag "$image" --tag "$REGISTRY/cask:latest" --push .
          sed -i "s|^image: .*|image: $image|" deploy/chart/values.yaml
          # Helm appends the chart's name to the path. Docker Hub allows only OWNER/NAME, and the image is OWNER/cask.
          sed -i 's|^name: cask$|name: cask-chart|' deploy/chart/Chart.yaml
          helm package deploy/chart --destination release
          helm push release/cask-chart-*.tgz "oci://$charts"
      - name: Publish the package
        env:
          GH_TOKEN: ${{ github.token }}
        run: gh release create "$GITHUB_REF_NAME" cask-*.tgz --notes "See CHANGELOG.md."
