/** The ways in which a continuous backup can promise more than it has, or cost more than it should. */
export const BACKUP_MUTANTS = [
  {
    name: "backup-misses-users",
    what: "a change of an access key or a policy alone is not saved",
    hunter: "backup",
    edits: [{ file: "src/api/main/operators/backup-lines.ts", from: "[storedKeys.revision, stable]", to: "stable" }],
  },
  {
    name: "backup-prunes-changes",
    what: "pruning deletes the contents that only change files name",
    hunter: "backup",
    edits: [{ file: "src/cli/backup/pruning/keep.ts", from: "[...changes.values()].flat()", to: "[]" }],
  },
  {
    name: "backup-ignores-versioning",
    what: "unchanged objects get no versions when versioning is enabled",
    hunter: "backup",
    edits: [{ file: "src/cli/backup/changes/saved-state.ts", from: "return placement ?", to: "return false ?" }],
  },
  {
    name: "backup-skips-unreadable",
    what: "an unreadable object counts as saved",
    hunter: "backup",
    edits: [{ file: "src/cli/backup/saver.ts", from: "this.unreadableVersions++", to: "continue" }],
  },
  {
    name: "backup-ignores-purged-rows",
    what: "changes are listed although the rows of deletions are purged",
    hunter: "backup",
    test: "test/cli/backup/continuous",
    edits: [{ file: "src/model/metadata/store/backup-listing.ts", from: "!covers(since, purged)", to: "false" }],
  },
  {
    name: "backup-trusts-position",
    what: "changes are listed by a node that has lost earlier ones",
    hunter: "backup",
    test: "test/cli/backup/continuous",
    edits: [{ file: "src/model/metadata/store/backup-listing.ts", from: "!has(db, position)", to: "false" }],
  },
  {
    name: "backup-ignores-overlap",
    what: "a runner goes on from its listing, although a later file may lack part of that",
    hunter: "backup",
    test: "test/cli/backup/continuous",
    edits: [
      {
        file: "src/cli/backup/continuous/change-writer.ts",
        from: "      position: probe.position,\n",
        to: "      position: (await positionOf(changes))?.position ?? {},\n",
      },
    ],
  },
  {
    name: "backup-prunes-blobs",
    what: "pruning deletes the contents that only blob lists name",
    hunter: "backup",
    edits: [{ file: "src/cli/backup/pruning/keep.ts", from: "forEachOf(blobLists,", to: "forEachOf([]," }],
  },
  {
    name: "backup-ignores-journal-gap",
    what: "blobs from before a restart count as saved",
    hunter: "backup",
    edits: [{ file: "src/dht/blobs/upload-journal.ts", from: "hasGap: !isValid", to: "hasGap: !after" }],
  },
  {
    name: "backup-ignores-silent-member",
    what: "the blobs of a member that does not answer count as saved",
    hunter: "backup",
    test: "test/dht/blobs/upload-journal",
    edits: [{ file: "src/dht/blobs/upload-journal.ts", from: "hasAllMembers = false", to: "continue" }],
  },
  {
    name: "backup-skips-unreadable-blob",
    what: "an unreadable blob counts as saved",
    hunter: "backup",
    edits: [{ file: "src/cli/backup/saver.ts", from: "this.unreadableBlobs.insert(key);", to: "" }],
  },
  {
    name: "backup-drops-late-blob-lists",
    what: "a snapshot hides the blob lists that follow it",
    hunter: "backup",
    edits: [{ file: "src/cli/backup/changes/blob-lists.ts", from: "list.name <= (", to: '"" < (' }],
  },
  {
    name: "backup-prunes-beside-round",
    what: "pruning deletes what a concurrent round needs",
    hunter: "backup",
    edits: [{ file: "src/cli/backup/targets/shared-target.ts", from: "if (this.reserved.has(key)) return;", to: "" }],
  },
  {
    name: "backup-prunes-unfinished",
    what: "pruning deletes what a failed round has sent",
    hunter: "backup",
    test: "test/cli/backup/continuous",
    edits: [{ file: "src/cli/backup/pruning/keep.ts", from: "released && !released.has(key)", to: "false" }],
  },
  {
    name: "backup-resends-after-failure",
    what: "any failure of the target counts as a lack of space",
    hunter: "backup",
    edits: [{ file: "src/cli/backup/continuous/rounds.ts", from: "!isTargetFull(error)", to: "false" }],
  },
  {
    name: "backup-fears-turnover",
    what: "rotating keys count as a loss",
    hunter: "backup",
    edits: [{ file: "src/cli/backup/snapshots/comparison.ts", from: "Math.max(0, lost[unit] - decrease)", to: "0" }],
  },
  {
    name: "backup-keeps-contents",
    what: "pruning frees no space",
    hunter: "backup",
    edits: [{ file: "src/cli/backup/pruning/keep.ts", from: "key !== null && !referenced.has(key)", to: "false" }],
  },
  {
    name: "backup-prunes-before-loss",
    what: "only the last snapshot before a loss stays",
    hunter: "backup",
    edits: [
      {
        file: "src/cli/backup/pruning/retention.ts",
        from: "number <= loss.number",
        to: "[0, 1].includes(loss.number - number)",
      },
    ],
  },
  {
    name: "backup-holds-after-loss",
    what: "nothing is pruned after a loss",
    hunter: "backup",
    edits: [{ file: "src/cli/backup/pruning/retention.ts", from: "loss && number <= loss.number", to: "loss" }],
  },
  {
    name: "backup-prunes-lists-before-loss",
    what: "the blob lists from before a loss are pruned",
    hunter: "backup",
    test: "test/cli/backup/clean-up",
    edits: [
      {
        file: "src/cli/backup/pruning/retention.ts",
        from: "old.flatMap((name) => listsOf",
        to: "expiredByRules(own, last, rules).flatMap((name) => listsOf",
      },
    ],
  },
  {
    name: "backup-prunes-lists-early",
    what: "a blob list goes although its snapshot stays",
    hunter: "backup",
    test: "test/cli/backup/clean-up",
    edits: [
      {
        file: "src/cli/backup/pruning/retention.ts",
        from: "own[Math.max(0, including - 1)]",
        to: "own[including]",
      },
    ],
  },
  {
    name: "backup-misses-slow-loss",
    what: "a loss in small steps goes unnoticed",
    hunter: "backup",
    edits: [{ file: "src/cli/backup/snapshots/next-header.ts", from: "isAccepted || isNewLoss ?", to: "true ?" }],
  },
  {
    name: "backup-renews-loss",
    what: "the same loss is noticed again every day",
    hunter: "backup",
    edits: [{ file: "src/cli/backup/snapshots/losses.ts", from: "lastLoss(own)?.number ?? ", to: "" }],
  },
  {
    name: "backup-forgets-acceptance",
    what: "an accepted loss returns when the accepting snapshot is pruned",
    hunter: "backup",
    test: "test/cli/backup/losses",
    edits: [
      {
        file: "src/cli/backup/snapshots/next-header.ts",
        from: "lastAcceptedNumber(own) || undefined",
        to: "undefined",
      },
    ],
  },
  {
    name: "backup-offers-snapshots-only",
    what: "the choices leave out what was stored after the snapshot",
    hunter: "backup",
    edits: [{ file: "src/cli/backup/timeline/timeline.ts", from: "[...snapshot.changes, ...lists]", to: "[]" }],
  },
  {
    name: "backup-offers-one-state",
    what: "the choices leave out what was stored during the loss",
    hunter: "backup",
    edits: [
      { file: "src/cli/backup/timeline/before-loss.ts", from: "POINTS_MAX_COUNT = 5", to: "POINTS_MAX_COUNT = 1" },
    ],
  },
  {
    name: "backup-offers-turnover",
    what: "rotating keys decide which states are offered",
    hunter: "backup",
    edits: [{ file: "src/cli/backup/timeline/before-loss.ts", from: "missing.forgetTurnover();", to: "" }],
  },
  {
    name: "backup-rollback-omits-blobs",
    what: "the advice after a rollback leaves out the last blobs",
    hunter: "backup",
    edits: [{ file: "src/cli/backup/changes/rollback.ts", from: "lastList ?", to: "false ?" }],
  },
  {
    name: "backup-hides-rolled-back-blobs",
    what: "a rollback that loses only blobs is not reported",
    hunter: "backup",
    edits: [
      { file: "src/cli/backup/continuous/blob-search.ts", from: "if (revealsLosses) await", to: "if (false) await" },
    ],
  },
  {
    name: "backup-prunes-unlisted-snapshot",
    what: "pruning goes on although no listing shows the new snapshot",
    hunter: "backup",
    edits: [
      {
        file: "src/cli/backup/pruning/index-files.ts",
        from: "after !== undefined && !paths.has(snapshotPath(after))",
        to: "false",
      },
      {
        file: "src/cli/backup/pruning/retention.ts",
        from: "const last = catalog[at];",
        to: "const last = catalog.at(at);",
      },
    ],
  },
  {
    name: "backup-trusts-one-listing",
    what: "pruning takes one empty listing for an empty folder",
    hunter: "backup",
    edits: [{ file: "src/cli/backup/pruning/index-files.ts", from: "LISTINGS_COUNT = 2", to: "LISTINGS_COUNT = 1" }],
  },
  {
    name: "backup-trusts-404",
    what: "a listed snapshot that gets a 404 counts as deleted",
    hunter: "backup",
    edits: [{ file: "src/cli/backup/snapshots/catalog.ts", from: "return isStillListed ?", to: "return false ?" }],
  },
  {
    name: "backup-offers-newest-last",
    what: "a new cluster is told to restore the state before a loss first",
    hunter: "backup",
    edits: [
      {
        file: "src/cli/backup/snapshots/offers.ts",
        from: "latest permissions and locks`, ...lines];",
        to: "latest permissions and locks`, ...lines].reverse();",
      },
    ],
  },
  {
    name: "backup-revives-keys",
    what: "an older state brings back the access keys that were removed later",
    hunter: "backup",
    edits: [
      {
        file: "src/cli/backup/restoring/iam-restore.ts",
        from: "!isSameKey(saved, limit.access.keys.get(saved.name))",
        to: "false",
      },
    ],
  },
  {
    name: "backup-reopens-bucket",
    what: "an older state makes a bucket public that was closed later",
    hunter: "backup",
    test: "test/cli/backup/recovered-access",
    edits: [
      {
        file: "src/cli/backup/restoring/bucket-restore.ts",
        from: "limit?.restrict(bucket, saved) ?? saved",
        to: "saved",
      },
    ],
  },
  {
    name: "backup-knows-only-volumes",
    what: "a cluster with new drives is taken for another one",
    hunter: "backup",
    edits: [{ file: "src/cli/backup/snapshots/own-cluster.ts", from: "of newestFirst", to: "of []" }],
  },
  {
    name: "restore-trusts-volume",
    what: "a surviving drive makes an empty cluster the one that made the backup",
    hunter: "backup-recovery",
    edits: [
      {
        file: "src/cli/backup/snapshots/own-cluster.ts",
        from: "hasCommonVolume && hasOnlyBlobs && snapshots.some(({ blobs = 0 }) => blobs > 0)",
        to: "hasCommonVolume",
      },
    ],
  },
  {
    name: "restore-ignores-damage",
    what: "a damaged newest state limits nothing",
    hunter: "backup-recovery",
    edits: [
      {
        file: "src/cli/backup/restoring/choose-limit.ts",
        from: "return AccessLimit.unknown();",
        to: "return undefined;",
      },
    ],
  },
  {
    name: "restore-revives-policy",
    what: "a policy returns although it was narrowed later",
    hunter: "backup-recovery",
    edits: [
      {
        file: "src/cli/backup/restoring/iam-restore.ts",
        from: "(await this.run.sender.haveSameText(saved, other))",
        to: "true",
      },
    ],
  },
  {
    name: "restore-revives-acl",
    what: "an object returns as public although it was made private later",
    hunter: "backup-recovery",
    edits: [
      {
        file: "src/cli/backup/restoring/object-access.ts",
        from: "if (aclLimit) limits.push(aclLimit(version));",
        to: "",
      },
    ],
  },
  {
    name: "restore-ignores-later-acl",
    what: "only a damaged later state limits the ACL of an object",
    hunter: "backup-recovery",
    edits: [
      {
        file: "src/cli/backup/restoring/access-limit.ts",
        from: "await this.objects.find(location)",
        to: "null as LaterAcls | null",
      },
    ],
  },
  {
    name: "restore-repeats-itself",
    what: "an object that got a stricter ACL is sent again by each run",
    hunter: "backup-recovery",
    edits: [
      {
        file: "src/cli/backup/restoring/object-restore.ts",
        from: "acl !== saved.file.acl &&",
        to: "false &&",
      },
    ],
  },
  {
    name: "replace-widens-bucket",
    what: "--replace gives a bucket its saved access settings",
    hunter: "backup-recovery",
    test: "test/sim/restored-access",
    edits: [
      {
        file: "src/cli/backup/restoring/choose-settings.ts",
        from: "options.rollbackAccess ? saved :",
        to: "true ? saved :",
      },
    ],
  },
  {
    name: "replace-widens-acl",
    what: "an object gets its saved public ACL, although the one that it replaces is not public",
    hunter: "backup-recovery",
    test: "test/sim/restored-access",
    edits: [{ file: "src/cli/backup/restoring/object-access.ts", from: "(each ? [each.details.acl] : [])", to: "[]" }],
  },
  {
    name: "keys-revive-removed",
    what: "--keys brings back the keys that this cluster has removed",
    hunter: "backup-recovery",
    test: "test/sim/restored-access",
    edits: [{ file: "src/cli/backup/restoring/iam-restore.ts", from: "(lacksKey || lacksPolicy)", to: "(false)" }],
  },
  {
    name: "rollback-keeps-intruder",
    what: "a rollback of access keeps the keys that were added since",
    hunter: "backup-recovery",
    edits: [
      {
        file: "src/cli/backup/restoring/iam-rollback.ts",
        from: "saved.keys.has(name) || !this.keys.has(name)",
        to: "true",
      },
    ],
  },
  {
    name: "rollback-keeps-acls",
    what: "a rollback of access leaves the ACLs of objects as they are",
    hunter: "backup-recovery",
    edits: [
      {
        file: "src/cli/backup/restoring/object-access.ts",
        from: "if (acl === details.acl) return [];",
        to: "if (copy) return [];",
      },
    ],
  },
] as const;
