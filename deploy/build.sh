#!/bin/sh
# The steps of `npm run build`, which `npm ci` and `npm start` run too.
set -eu

report_failure() {
  [ "$1" != 137 ] || echo "The build was killed, probably for lack of memory. Give this machine 1 GB, or add swap." >&2
  echo "The build has failed, so dist/ does not match the source. Do not start cask until npm run build succeeds." >&2
}

# Running nodes start their threads from dist/, so it is overwritten in place. A build that fails or is killed leaves a
# mixture of two versions. `cask --version` and the status then show this mark in place of a commit.
mkdir -p dist
echo incomplete-build >dist/commit
trap 'report_failure $?' EXIT

# A node_modules that was copied from another kind of machine lacks this platform's programs.
platform=$("${npm_node_execpath:-node}" -p 'process.platform + "-" + process.arch')
if [ ! -d node_modules/typescript ] || [ ! -d "node_modules/@esbuild/$platform" ]; then
  echo "The tools that build cask are not installed for $platform. Run: npm ci --include=dev --include=optional" >&2
  exit 1
fi

sh deploy/link-node.sh
node=node_modules/.bin/node

# Checking the types would not fit into a machine with 1 GB, so that is left to `npm test` and `npm run types`.
# The compiler is a Go program, and GOGC makes it collect its garbage earlier.
GOGC=30 $node node_modules/typescript/bin/tsc -p tsconfig.build.json --noCheck --singleThreaded
cp -R src/api/console/assets dist/api/console/
# So is the bundler, which would grow to 450 MiB while npm still holds about 400.
GOMEMLIMIT=250MiB $node deploy/bundle.mjs
chmod +x dist/cli/cask.js # `npm install --global .` links to it

commit=${CASK_COMMIT-}
if [ -e .git ] && described=$(git describe --always --exclude '*' --dirty 2>/dev/null); then commit=$described; fi
echo "$commit" >dist/commit
trap - EXIT
