# Opens pull requests for new versions, which test.yml then checks. CONTRIBUTING.md lists what is updated by hand.
version: 2
updates:
  # This includes the workspace deploy/node, which pins the Node.js that a clone runs on.
  - package-ecosystem: npm
    directory: /
    schedule:
      interval: weekly
    groups:
      # Node.js has its own pull request, so that a failing library does not hold up a security fix.
      node:
        patterns: ["node-bin-*", "node-darwin-*", "node-linux-*"]
      libraries:
        patterns: ["*"]
        exclude-patterns: ["node-bin-*", "node-darwin-*", "node-linux-*"]
        update-types: [minor, patch]
    # Production stays on one LTS line of Node.js.
    ignore:
      - dependency-name: "node-*"
        update-types: ["version-update:semver-major"]
      - dependency-name: "@types/node"
        update-types: ["version-update:semver-major"]
  - package-ecosystem: npm
    directory: /test/fixtures/newest-node
    schedule:
      interval: weekly
  - package-ecosystem: github-actions
    directories: [/, /.github/actions/as-root]
    schedule:
      interval: monthly
    groups:
      actions:
        patterns: ["*"]
