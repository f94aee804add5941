const FOLDER = "src/model/objects/standalone/clean-up";
const MARKS = "src/model/metadata/store/clean-up-marks.ts";

/** The ways in which a clean-up can delete a blob in use, or leave a collected one. */
export const CLEAN_UP_MUTANTS = [
  {
    name: "clean-up-skips-a-node",
    what: "a clean-up ignores the marks of one member",
    hunter: "clean-up",
    edits: [
      {
        file: `${FOLDER}/coordinator.ts`,
        from: "const marks = findings.map(({ mark }) => mark);",
        to: "const marks = findings.slice(1).map(({ mark }) => mark);",
      },
    ],
  },
  {
    name: "clean-up-ignores-head",
    what: "a HEAD leaves the mark",
    hunter: "clean-up",
    edits: [
      {
        file: "src/api/main/blobs/public-content.ts",
        from: "async size(signal) {\n      await admit();",
        to: "async size(signal) {\n      await rules.assertNotBanned(key);",
      },
    ],
  },
  {
    name: "clean-up-trusts-its-check",
    what: "a node deletes a replica that was used after its tombstone was written",
    test: "test/model/objects/standalone/blob-reads.test.ts",
    edits: [
      {
        file: "src/dht/replica/local-peer.ts",
        from: "if (this.options.fates.tombstoneOf(key) === null) return false;",
        to: "",
      },
    ],
  },
  {
    name: "download-spares-no-replica",
    what: "a download removes only the mark of the node that answers it",
    hunter: "clean-up",
    edits: [
      {
        file: `${FOLDER}/blob-reads.ts`,
        from: "await Promise.any(live.map((node) => this.spareAt(node, key)));",
        to: "false;",
      },
    ],
  },
  {
    name: "partly-deleted-blob-gets-404",
    what: "a search assumes the usual number of replicas, although a download has saved only one",
    test: "test/dht/blobs/get.test.ts",
    edits: [{ file: "src/dht/blobs/lookup.ts", from: "status.tombstone?.isPartial", to: "!status" }],
  },
  {
    name: "marks-never-lapse",
    what: "a list that names a blob leaves its mark",
    hunter: "clean-up",
    edits: [{ file: MARKS, from: "last.id === run.id || renewedBy === last.id", to: "true" }],
  },
  {
    name: "stale-list-counts-as-new",
    what: "a run ignores when its list was made",
    hunter: "clean-up",
    edits: [{ file: `${FOLDER}/coordinator.ts`, from: "run.begunMs - listAgeMs, ...knownTimesMs", to: "run.begunMs" }],
  },
  {
    name: "cache-keeps-marked-blobs",
    what: "a download leaves a marked or deleted blob in the cache",
    hunter: "clean-up",
    edits: [{ file: "src/dht/node/blobs.ts", from: "!mayBeEndangered(fates, key)", to: "true" }],
  },
] as const;
