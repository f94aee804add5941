/** As `engines` in package.json, about which npm only warns. */
const OLDEST_NODE = [26, 10] as const;

const [major = 0, minor = 0] = process.versions.node.split(".").map(Number);
if (major < OLDEST_NODE[0] || (major === OLDEST_NODE[0] && minor < OLDEST_NODE[1])) {
  console.error(
    `cask needs Node.js ${OLDEST_NODE.join(".")} or newer, this is ${process.versions.node}. Update Node.js, or in a ` +
      "clone of the repository, use bin/cask or node_modules/.bin/node, which have the Node.js that npm ci installs",
  );
  process.exit(1);
}
