#!/usr/bin/env bash
# npm run release -- VERSION: see "Make a release" in CONTRIBUTING.md.
set -euo pipefail
cd "$(dirname "$0")/.."

fail() {
  echo "release: $1" >&2
  exit 1
}

version=${1-}
[[ $version =~ ^[0-9]+\.[0-9]+\.[0-9]+$ ]] || fail "name the version: npm run release -- 1.2.3"
[ -z "$(git status --porcelain)" ] || fail "there are uncommitted changes: commit or remove them"
[ -z "$(git tag --list "v$version")" ] || fail "v$version exists: choose a later version"
grep -qxE "## (Unreleased|$version)" CHANGELOG.md ||
  fail 'CHANGELOG.md has no section "## Unreleased": describe the changes there'
docker buildx version >/dev/null 2>&1 || fail "the images need Docker with buildx: install it"

# All work is done in a clone, so a failure changes nothing here. The clone then stays, because it may hold the results
# of many hours: the last step fails if this branch has got another commit meanwhile.
here=$PWD
clone=$(mktemp -d)
trap 'echo "release: failed. Its commit and its files are in $clone" >&2' EXIT
git clone --quiet . "$clone"
for setting in user.name user.email; do git -C "$clone" config $setting "$(git config $setting)"; done
cd "$clone"

npm version "$version" --no-git-tag-version --allow-same-version >/dev/null
perl -pi -e "s/^export const VERSION = .*/export const VERSION = \"$version\";/" src/core/version.ts
perl -pi -e "s/^## (Unreleased|$version)\$/## $version, $(date -u +%F)/" CHANGELOG.md
perl -pi -e "s/^(version|appVersion): .*/\$1: $version/" deploy/chart/Chart.yaml
git commit --quiet --all --message "Release $version"
.ci/run
# A release must not rely on a scheduled run, which may not exist, or may have tested another commit.
.ci/nightly all

mkdir release
npm pack --pack-destination release
docker buildx build --platform linux/amd64,linux/arm64 --build-arg CASK_COMMIT="$(git rev-parse --short HEAD)" \
  --tag "cask:$version" --output "type=oci,dest=release/cask-$version-images.tar" .

cd "$here"
git pull --quiet --ff-only "$clone" HEAD
git tag --annotate "v$version" --message "cask $version"
cp -R "$clone/release" .
trap - EXIT
rm -rf "$clone"
echo "Made v$version. The package and the images are in release/. To publish the tag: git push --follow-tags"
