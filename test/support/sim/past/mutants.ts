type Edit = readonly [file: string, from: string, to: string];

/** The rules for the past and for locks, each with what happens without it, and the edits that take it out. */
const RULES: ReadonlyArray<readonly [name: string, what: string, ...edits: Edit[]]> = [
  [
    "end-travels",
    "a node dates the end of a row by when it learns of it",
    ["model/metadata/store/merge.ts", 'outcome.state === "gone" ? theirs.goneMs : undefined', "undefined"],
  ],
  [
    "horizon-shared",
    "a node removes bytes without raising the horizon",
    [
      "model/metadata/store/versions/horizons.ts",
      "if (bucket !== SYSTEM_BUCKET) raise(db, HORIZON + bucket, endedMs);",
      "",
    ],
  ],
  [
    "longest-keep",
    "a node removes bytes by its own CASK_FILES_KEEP",
    ["model/objects/gc/garbage-collector.ts", "Math.max(keepMs, replicator.othersKeepMs)", "keepMs"],
  ],
  [
    "birth",
    "a new cluster claims to know the time before it began",
    ["model/metadata/store/versions/horizons.ts", "Math.max(bornMs(db, nowMs), purgedMs", "Math.max(purgedMs"],
  ],
  [
    "time-apart-from-order",
    "the order of a row counts as its time",
    ["model/metadata/store/format/codec.ts", "stored.timesMs ?? [atMs]", "[atMs]"],
  ],
  [
    "clocks-agree",
    "purges, rollbacks and default retentions go on while clocks disagree",
    [
      "model/metadata/store/cluster-clock.ts",
      "if (this.disagreeingMs() === undefined) return;",
      "if (this.own) return;",
    ],
  ],
  [
    "restored-wins",
    "a restored row loses against the record of its former end",
    ["model/metadata/store/merge-rule.ts", "compareTexts(a.nonce, b.nonce) ||", ""],
  ],
  [
    "purged-nonce-noted",
    "a node forgets the nonce of a row that it purges, so a second restore may get a smaller one",
    ["model/metadata/store/gc.ts", "notePurgedNonces(db, known);", ""],
  ],
  [
    "old-copy-noticed",
    "a node that receives a change of its own which it lacks stays complete",
    ["model/metadata/store/apply-answer.ts", "seen)) markIncomplete(db);", "seen)) db.owner.trim();"],
  ],
  [
    "trace-left",
    "a node that only stores the changes of others makes none of its own",
    ["model/metadata/replication/chores.ts", "    this.leaveTrace();\n", ""],
  ],
  [
    "ask-after-start",
    "with a quorum of all members, an old copy answers before it has asked any node",
    ["model/metadata/replication/freshness.ts", "return !this.awaitsFirstAnswers && ", "return "],
  ],
  [
    "keep-by-certain-time",
    "a new period for keeping is dated by a clock that is ahead",
    ["model/objects/versions/history.ts", ", this.options.metastore.clock.certainMs() ?? undefined)", ")"],
  ],
  [
    "expiry-needs-quorum",
    "files expire while the quorum does not respond",
    ["model/objects/gc/garbage-collector.ts", "(await replicator.canSettle()) ?", "replicator ?"],
  ],
  [
    "rules-need-quorum",
    "lifecycle rules write delete markers while the quorum does not respond",
    ["model/objects/versions/lifecycle.ts", " || !(await replicator.canSettle())", ""],
  ],
  [
    "hold-refuses",
    "a version under a legal hold can be destroyed",
    ["model/metadata/store/versions/locks.ts", 'change.kind === "destroy" && legalHold', "legalHold === null"],
  ],
  [
    "compliance-refuses",
    "a retention in the mode COMPLIANCE can be bypassed",
    [
      "model/metadata/store/versions/locks.ts",
      'retention.mode === "GOVERNANCE" && change.mayBypass',
      "change.mayBypass",
    ],
  ],
  [
    "lock-outlasts-upload",
    "an upload ends the locked version that it replaces",
    [
      "model/metadata/store/rows.ts",
      'if (reason !== "destroyed" && isProtected(detailsOf(row.details))) return false;',
      "",
    ],
    [
      "model/metadata/store/changes.ts",
      "earlier.length > 0 && !fixed.isVersioned",
      "earlier.length > 0 && (!fixed.isVersioned || fixed.retention)",
    ],
  ],
];

export const PAST_MUTANTS = RULES.map(([name, what, ...edits]) => ({
  name,
  what,
  edits: edits.map(([file, from, to]) => ({ file: `src/${file}`, from, to })),
  hunter: "past" as const,
  // None of the first 300 seeds reveals this one.
  ...(name === "keep-by-certain-time" && { test: "test/model/objects/versions/history.test.ts" }),
  // Too few seeds reveal this one to rely on them.
  ...(name === "purged-nonce-noted" && { test: "test/model/objects/versions/reused-ids.test.ts" }),
}));
