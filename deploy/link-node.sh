#!/bin/sh
# Makes node_modules/.bin/node a Node.js that runs cask. The npm scripts, bin/cask and the systemd units all use that link.
#
# npm can't be left to make it. Before 11.6, it removes the link again while it skips the packages of other platforms. Later
# versions also link a program that does not run, as with an old glibc, and the install scripts of other packages then
# fail on it. So package-lock.json does not name the `bin` of the pinned packages.
set -eu

link=node_modules/.bin/node
oldest=$(sed -n 's/.*"node": ">=\(.*\)".*/\1/p' package.json)

runs_cask() {
  "$1" -e 'process.exit(process.versions.node.localeCompare(process.argv[1], "en", { numeric: true }) < 0 ? 1 : 0)' \
    "$oldest" >/dev/null 2>&1
}

# A link that works stays, because an operator may have chosen it.
if runs_cask $link; then exit; fi
mkdir -p node_modules/.bin
rm -f $link

# This link is relative, so that the clone can be moved.
for pinned in node_modules/node-*/bin/node; do
  if runs_cask "$pinned"; then exec ln -s "../${pinned#node_modules/}" $link; fi
done

if ! runs_cask node; then
  echo "cask needs Node.js $oldest or newer. This machine has $(node --version), and npm has installed none that runs here." >&2
  echo "Install a newer one, from your distribution or nodejs.org, and run npm ci again." >&2
  exit 1
fi

# A version manager puts a shim or a temporary link on the PATH, so this asks for the program itself.
own=$(node -e 'process.stdout.write(process.execPath)')
echo "npm has installed no Node.js that runs here, so cask uses $own. If you remove that one, run npm run build." >&2
ln -s "$own" $link
