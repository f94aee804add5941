/** The ways in which a store can fill its own disks. */
export const CAPACITY_MUTANTS = [
  {
    name: "repair-ignores-space",
    what: "repair and rebalancing write until uploads are refused",
    hunter: "capacity",
    edits: [
      {
        file: "src/dht/cluster/cluster-view.ts",
        from: "if (isShortOf(purpose, node.shortage)) return false;",
        to: 'if (purpose !== "rescue") return node.writeable;\n  if (isShortOf(purpose, node.shortage)) return false;',
      },
      {
        file: "src/core/space-policy.ts",
        from: "if (roomFor(purpose, volume) < 0) return false;",
        to: 'return roomFor(purpose === "rescue" ? purpose : "upload", volume) >= 0;',
      },
    ],
  },
  {
    name: "extra-replica-stays",
    what: "a full node keeps the extra replicas that the default of CASK_MAX_REPLICATION tolerates",
    hunter: "capacity",
    edits: [{ file: "src/dht/cluster/cluster.ts", from: "isFixed || hasRoom ?", to: "true ?" }],
  },
  {
    name: "compaction-ignores-room",
    what: "compaction copies a whole segment without checking for room",
    hunter: "capacity",
    edits: [{ file: "src/dht/storage/segments/compaction.ts", from: "volume ? copyRoomOf(volume) : ", to: "" }],
  },
  {
    name: "metadata-spends-ballast",
    what: "the rows of other machines' uploads take all space of a full drive",
    hunter: "capacity",
    edits: [
      {
        file: "src/model/metadata/store/room.ts",
        from: "if (this.mayAllRowsUseBallast) return 0;",
        to: "return 0;",
      },
      {
        file: "src/model/metadata/store/row-space.ts",
        from: "growthBytes > 0 && afterBytes < growthBytes",
        to: "false",
      },
      { file: "src/model/metadata/store/writes.ts", from: '{ ballast: "half" }', to: '{ ballast: "all" }' },
    ],
  },
  {
    name: "deletions-wait-for-backlog",
    what: "a drive without room for metadata keeps the replicas of purged objects",
    hunter: "capacity",
    edits: [
      {
        file: "src/dht/repair/handover.ts",
        from: "if (witnesses.length < neededCount) return false;",
        to: "return false;",
      },
    ],
  },
  {
    name: "full-drive-keeps-replicas",
    what: "a drive hands no replica over as its metadata grows",
    hunter: "capacity",
    edits: [{ file: "src/dht/repair/handover.ts", from: "if (movedBytes >= wantedBytes) break;", to: "break;" }],
  },
  {
    name: "stand-in-on-any-machine",
    what: "the share of a full drive goes to the next drive, whichever machine has it",
    hunter: "capacity",
    edits: [
      { file: "src/dht/placement/failure-domains.ts", from: "hasZones && servedZones.has(node.zone)", to: "false" },
    ],
  },
  {
    name: "rescue-counts-drives",
    what: "a blob with two replicas on one machine is not rescued",
    hunter: "capacity",
    edits: [
      {
        file: "src/dht/repair/repair-plan.ts",
        from: "domains.size > 1) return walk;",
        to: "places.size > 1) return walk;",
      },
    ],
  },
  {
    name: "admission-counts-drives",
    what: "an upload is tried although all drives with room are on one machine",
    hunter: "capacity",
    edits: [
      { file: "src/dht/blobs/admission.ts", from: "needsTwoZones === true && quorum === undefined", to: "false" },
    ],
  },
] as const;
