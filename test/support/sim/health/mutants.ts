const HIDE_DELETIONS = { file: "src/dht/replica/local-peer.ts", from: "...(deleted && { deleted }),", to: "" };
const REFUSE_REVIVED = {
  file: "src/model/metadata/store/revived-blobs.ts",
  from: "if (!row || !isIntact(row)) return;",
  to: "if (row || !row) return;",
};

/** The ways in which cask can misjudge its own health. */
export const HEALTH_MUTANTS = [
  {
    name: "wait-trusts-old-comparison",
    what: "health rests on a comparison from before the uploads",
    hunter: "health",
    edits: [
      {
        file: "src/api/status/coverage.ts",
        from: "watermarkMs <= cutoff.atMs && (mayHaveGaps || cutoff.needsComparison)",
        to: "false",
      },
    ],
  },
  {
    name: "wait-trusts-inventories",
    what: "cask wait compares the inventories, and no node looks at its storage",
    hunter: "health",
    edits: [
      {
        file: "src/api/status/coverage.ts",
        from: "if (!cutoff.needsComparison) return undefined;",
        to: "return undefined;",
      },
    ],
  },
  {
    name: "wait-trusts-old-audit",
    what: "cask wait rests on an audit from before the question",
    hunter: "health",
    edits: [{ file: "src/api/status/coverage.ts", from: "cleanMs > cutoff.atMs", to: "Number.isFinite(cleanMs)" }],
  },
  {
    name: "wait-compares-before-audit",
    what: "cask wait rests on a comparison from before the audit found its losses",
    hunter: "health",
    edits: [{ file: "src/api/status/coverage.ts", from: "missesUploads || missesLosses", to: "missesUploads" }],
  },
  {
    name: "audit-skips-segments",
    what: "an audit lists the files of a disk, and trusts the index of its segments",
    hunter: "health",
    edits: [
      { file: "src/dht/repair/anti-entropy.ts", from: "segments: this.options.segments,", to: "segments: null," },
    ],
  },
  {
    name: "spot-check-discards",
    what: "a resting scrub reads a replica without verifying it",
    hunter: "health",
    edits: [
      {
        file: "src/dht/repair/spot-check.ts",
        from: "!body.isVerified && body.sizeBytes <= HASHED_MAX_BYTES",
        to: "false",
      },
      { file: "src/dht/repair/spot-check.ts", from: 'body.isVerified ? "sound" : "unverified"', to: '"sound"' },
    ],
  },
  {
    name: "damage-leaves-scrub-resting",
    what: "a node quarantines the damaged replicas that it comes across, and rests on",
    hunter: "health",
    edits: [{ file: "src/dht/repair/scrub.ts", from: "!this.options.schedule.isDisk || isInPass", to: "true" }],
  },
  {
    name: "vanished-in-silence",
    what: "replicas that something else has deleted are replaced without a notice",
    hunter: "health",
    edits: [{ file: "src/dht/repair/anti-entropy.ts", from: "vanished: this.audit.status(),", to: "vanished: null," }],
  },
  {
    name: "late-replicas-unnoticed",
    what: "the status is healthy while the last replica of an upload is still being sent",
    hunter: "health",
    edits: [{ file: "src/dht/repair/replica-gaps.ts", from: "if (domainsCount >= wanted) return;", to: "return;" }],
  },
  {
    name: "missed-once-is-present",
    what: "a replica counts as present until two comparisons have missed it",
    hunter: "health",
    edits: [
      {
        file: "src/dht/repair/replication-watermark.ts",
        from: "untilMs = Math.min(untilMs, sinceMs);",
        to: "if (before.has(key)) untilMs = Math.min(untilMs, sinceMs);",
      },
    ],
  },
  {
    name: "replicas-from-setting",
    what: "the dashboard shows CASK_REPLICATION as the number of replicas",
    hunter: "health",
    edits: [
      {
        file: "src/api/status/health/health.ts",
        from: "isFullyReplicated: recovering.length === 0 &&",
        to: "isFullyReplicated: true ||",
      },
    ],
  },
  {
    name: "stop-ignores-gaps",
    what: "a machine may stop although the latest uploads are only on it",
    hunter: "health",
    edits: [{ file: "src/api/status/impact.ts", from: "node.isCaughtUp && !node.mayHaveGaps", to: "node.isCaughtUp" }],
  },
  {
    name: "blobs-in-two-zones",
    what: "a majority quorum is taken to put blobs stored by hash on two machines",
    hunter: "health",
    edits: [{ file: "src/api/status/coverage.ts", from: "watermarkMs <= oneDomainGapMs", to: "false" }],
  },
  {
    name: "wait-needs-silence",
    what: "cask wait also waits for later uploads, and so never returns",
    hunter: "health",
    edits: [
      {
        file: "src/api/status/coverage.ts",
        from: "watermarkMs <= cutoff.atMs && (mayHaveGaps || cutoff.needsComparison)",
        to: "mayHaveGaps",
      },
    ],
  },
  {
    name: "stop-ignores-backlog",
    what: "a machine may stop although uploads would then need a voter that is fetching a backlog",
    hunter: "health",
    edits: [
      {
        file: "src/api/status/impact.ts",
        from: 'isForecast ? backlog === undefined : backlog !== "present"',
        to: "true",
      },
    ],
  },
  {
    name: "collected-is-missing",
    what: "a replica that its owner has garbage-collected counts as missing",
    hunter: "health",
    edits: [HIDE_DELETIONS],
  },
  {
    name: "collected-is-sent-again",
    what: "repair sends garbage-collected data, and no warning reveals it",
    hunter: "health",
    edits: [
      HIDE_DELETIONS,
      { file: "src/api/status/health/node-notices.ts", from: "if (reconcile.missingCopies)", to: "if (false)" },
    ],
  },
  {
    name: "collected-is-final",
    what: "a holder believes that its peers need no replica of a revived object, and they refuse it",
    hunter: "health",
    edits: [
      REFUSE_REVIVED,
      { file: "src/dht/repair/ask-nodes.ts", from: "if (!mayBeInUse) continue;", to: "continue;" },
    ],
  },
  {
    name: "revived-is-refused",
    what: "nodes refuse the replicas of a revived object for ever",
    hunter: "health",
    edits: [REFUSE_REVIVED],
  },
] as const;
