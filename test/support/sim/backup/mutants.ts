/** The ways in which a continuous backup can promise more than it has. */
export const BACKUP_MUTANTS = [
  {
    name: "backup-misses-users",
    what: "a change of an access key or a policy alone is not saved",
    hunter: "backup",
    edits: [{ file: "src/api/operators/backup-lines.ts", from: "[storedKeys.revision, stable]", to: "stable" }],
  },
  {
    name: "backup-prunes-changes",
    what: "pruning deletes the contents that only change files name",
    hunter: "backup",
    edits: [{ file: "src/backup/keep.ts", from: "[...keptChanges]", to: "[]" }],
  },
  {
    name: "backup-ignores-versioning",
    what: "unchanged objects get no versions when versioning is enabled",
    hunter: "backup",
    edits: [{ file: "src/backup/changes/saved-state.ts", from: "return placement ?", to: "return false ?" }],
  },
  {
    name: "backup-skips-unreadable",
    what: "an unreadable object counts as saved",
    hunter: "backup",
    edits: [{ file: "src/backup/saver.ts", from: "this.unreadableVersions++", to: "continue" }],
  },
  {
    name: "backup-ignores-purged-rows",
    what: "changes are listed although the rows of deletions are purged",
    hunter: "backup",
    test: "test/backup/continuous",
    edits: [{ file: "src/metadata/store/backup-listing.ts", from: "!covers(since, purged)", to: "false" }],
  },
  {
    name: "backup-trusts-position",
    what: "changes are listed by a node that has lost earlier ones",
    hunter: "backup",
    test: "test/backup/continuous",
    edits: [{ file: "src/metadata/store/backup-listing.ts", from: "!has(db, position)", to: "false" }],
  },
  {
    name: "backup-ignores-overlap",
    what: "a runner goes on from its listing, although a later file may lack part of that",
    hunter: "backup",
    test: "test/backup/continuous",
    edits: [
      {
        file: "src/backup/continuous/change-writer.ts",
        from: "      position: probe.position,\n",
        to: "      position: (await positionOf(changes))?.position ?? {},\n",
      },
    ],
  },
] as const;
