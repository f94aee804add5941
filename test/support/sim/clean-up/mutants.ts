const FOLDER = "src/model/objects/standalone/clean-up";

/** The ways in which a clean-up can delete a blob in use, or leave a collected one. */
export const CLEAN_UP_MUTANTS = [
  {
    name: "clean-up-skips-a-node",
    what: "a clean-up ignores the uploads of one node",
    hunter: "clean-up",
    edits: [
      {
        file: "src/dht/replica/local-peer.ts",
        from: "this.uses = new RecentUses(options.clock, memorySizes().recentUsesBytes);",
        to: `this.uses = new RecentUses(options.clock, memorySizes().recentUsesBytes);
          if (options.uuid === "n1") this.uses.note = () => undefined;`,
      },
    ],
  },
  {
    name: "clean-up-trusts-its-check",
    what: "a node deletes a replica that was uploaded again after the check",
    hunter: "clean-up",
    edits: [
      {
        file: "src/dht/replica/local-peer.ts",
        from: "if (this.uses.mayHaveSince(key, cutoffMs)) return false;",
        to: "",
      },
    ],
  },
  {
    name: "clean-up-forgets-restarts",
    what: "a node that has restarted takes its empty memory for proof that nothing was uploaded",
    hunter: "clean-up",
    edits: [
      {
        file: `${FOLDER}/participant.ts`,
        from: "if (gapEndMs <= cutoffMs) return undefined;",
        to: "return undefined;",
      },
      {
        file: "src/dht/replica/recent-uses.ts",
        from: "if (timeMs < this.sinceMs) return true;",
        to: "timeMs = Math.max(timeMs, this.sinceMs);",
      },
    ],
  },
  {
    name: "old-disk-spreads-collected-blobs",
    what: "repair copies the blobs of a disk that has missed a clean-up",
    hunter: "clean-up",
    edits: [{ file: `${FOLDER}/tombstones.ts`, from: "tombstone.run > runNumbers.atStart", to: "false" }],
  },
  {
    name: "old-disk-deletes-last-replica",
    what: "a disk that has missed a clean-up takes the absence of other replicas for proof that nobody needs its own",
    test: "test/model/objects/standalone/collected-blobs.test.ts",
    edits: [
      {
        file: `${FOLDER}/tombstones.ts`,
        from: "const doubtfulCount = this.doubtfulCount(tombstone, answers);",
        to: "const doubtfulCount = nodes.length - [...answers.values()].filter(lacks).length;",
      },
    ],
  },
  {
    name: "cache-keeps-collected-blobs",
    what: "a download that overlaps a clean-up leaves the blob in the cache",
    hunter: "clean-up",
    edits: [{ file: "src/server/node/blobs.ts", from: "localPeer.knownTombstone(key) === null", to: "true" }],
  },
] as const;
