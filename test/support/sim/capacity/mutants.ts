/** The ways in which a store can fill its own disks. */
export const CAPACITY_MUTANTS = [
  {
    name: "repair-ignores-space",
    what: "repair and rebalancing write until uploads are refused",
    hunter: "capacity",
    edits: [
      {
        file: "src/cluster/cluster-view.ts",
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
    edits: [{ file: "src/cluster/cluster.ts", from: "isFixed || hasRoom ?", to: "true ?" }],
  },
  {
    name: "compaction-ignores-room",
    what: "compaction copies a whole segment without checking for room",
    hunter: "capacity",
    edits: [{ file: "src/storage/segments/compaction.ts", from: "volume ? copyRoomOf(volume) : ", to: "" }],
  },
] as const;
