type Edit = readonly [file: string, from: string, to: string];

/** The rules of the protocol for names, each with what happens without it, and the edits that take it out. */
const RULES: ReadonlyArray<readonly [name: string, what: string, ...edits: Edit[]]> = [
  [
    "current-before-read",
    "a read does not become current first",
    ["model/metadata/replication/reads.ts", "freshness.isCurrent ? [] : await freshness.readBarrier();", "[];"],
  ],
  [
    "current-before-write",
    "a change does not become current first",
    [
      "model/metadata/replication/replicator.ts",
      'needs === "nothing" && this.staleReads !== "never" ? []',
      'needs !== "current" ? []',
    ],
  ],
  ["strict-majority", "a new node counts for the majority", ["model/metadata/quorums.ts", "needsMajority || ", ""]],
  [
    "voter-settles",
    "a voter confirms a learner's change without waiting for leases",
    [
      "model/metadata/replication/replicator.ts",
      'settle: () => this.settling.settle("majority")',
      "settle: () => this.settling.spread()",
    ],
  ],
  [
    "voter-is-current",
    "a voter answers a learner without becoming current",
    [
      "model/metadata/replication/replicator.ts",
      "const silentNodes = await this.freshness.readBarrier();",
      "const silentNodes = [];",
    ],
  ],
  [
    "voters-by-zone",
    "most voters are on one machine",
    ["model/metadata/replication/voters.ts", ".size > 1", ".size > 99"],
  ],
  [
    "stable-with-learners",
    "rows are forgotten before learners have them",
    ["model/metadata/replication/rounds.ts", "exchange.everyone.map(", "exchange.all.map("],
  ],
  [
    "settings-to-learners",
    "learners are not told of settings",
    ["model/metadata/replication/replicator.ts", "members.learners.length === 0 || !mustReachLearners()", "members"],
  ],
  [
    "announce-once",
    "an even number of voters announces each change twice",
    ["model/metadata/replication/settled.ts", "this.members.writeQuorum", "this.members.quorum"],
  ],
  [
    "settle-before-answer",
    "a read shows a row that is not settled",
    [
      "model/metadata/replication/reads.ts",
      "if (!scope || settled.has(scope)) return null;",
      "if (settled) return null;",
    ],
  ],
  [
    "settle-before-refusal",
    "a condition fails because of a row that is not settled",
    ["model/metadata/replication/decider.ts", " && settled.has(scopeOf(conditions[i] as Condition))", ""],
  ],
  [
    "wait-for-leases",
    "a change is settled while a node that lacks it has a lease",
    ["model/metadata/replication/settling.ts", "endMs: link.givenUntilMs", "endMs: 0"],
  ],
  [
    "lease-from-all",
    "a lease from one member is enough",
    [
      "model/metadata/replication/freshness.ts",
      "others.every(isLeased) && members.nodes.every(({ uuid }) => isLeased(uuid))",
      "others.some(isLeased)",
    ],
  ],
  [
    "lease-from-asking",
    "a lease begins when its answer arrives",
    [
      "model/metadata/replication/exchange.ts",
      "{ ...asked, versionVector: end.seen,",
      "{ ...asked, askedMs: clock.nowMs(), askedWallMs: clock.wallMs(), versionVector: end.seen,",
    ],
  ],
  [
    "lease-margin",
    "the giver of a lease waits no longer than its holder",
    ["model/metadata/replication/link.ts", "LEASE_MARGIN = 1.1", "LEASE_MARGIN = 1"],
  ],
  [
    "lease-after-start",
    "a node forgets at its start that it gave leases",
    ["model/metadata/replication/link.ts", "    this.assumedMs = clock.nowMs();", "    this.assumedMs = -1e9;"],
  ],
  [
    "no-lease-if-late",
    "a node that does not confirm changes still gets leases",
    [
      "model/metadata/replication/link.ts",
      "this.isLate || this.unansweredMs > NO_LEASE_AFTER_MS || LEASE_MS",
      "LEASE_MS",
    ],
  ],
  [
    "recalled-lease-kept",
    "a slow node confirms that it has returned its lease, but goes on using it",
    ["model/metadata/replication/exchange.ts", "if (announcement.wantsLeaseBack) link.returnLease();", ""],
  ],
  [
    "recalled-lease-in-flight",
    "a slow node returns its lease, but not one that is still on its way",
    [
      "model/metadata/replication/link.ts",
      "this.returnedMs = this.clock.nowMs();",
      "this.returnedMs = this.answer?.askedMs ?? 0;",
    ],
  ],
  [
    "behind-examined",
    "a change with a condition is ordered by the clock",
    ["model/metadata/store/decisions.ts", "const order = ballot ?", "const order = !ballot ?"],
  ],
  [
    "ballot-before",
    "a decider evaluates without a fetch that makes its ballot known",
    [
      "model/metadata/replication/decider.ts",
      "const silent = await freshness.pull(",
      "const silent = freshness.isCurrent ? [] : await freshness.pull(",
    ],
  ],
  [
    "ballot-after",
    "a proposal is chosen although a greater ballot has appeared",
    ["model/metadata/replication/decider.ts", "return ballot === members.ballot && metastore", "return metastore"],
  ],
  [
    "finish-proposal",
    "an open proposal is replaced by a new one",
    ["model/metadata/store/decisions.ts", "  return proposalIn(db)?.isChosen === false;", "  return false;"],
    ["model/metadata/store/decisions.ts", "  if (last?.isChosen === false) return { verdicts: [], slot };\n", ""],
  ],
  [
    "never-repeat",
    "a decider that was overtaken evaluates its conditions again, although they were chosen",
    ["model/metadata/replication/decider.ts", "return proposer === members.incarnation;", "return false;"],
  ],
  [
    "answer-only-chosen",
    "a decider that was overtaken acknowledges a proposal that was replaced",
    ["model/metadata/replication/decider.ts", "return proposer === members.incarnation;", "return true;"],
  ],
  [
    "purge-after-fetch",
    "a delete marker ends before all nodes have answered with it",
    [
      "model/metadata/replication/rounds.ts",
      "Math.min(number, ...answers.map((vector) => vector[series] ?? 0))",
      "number",
    ],
  ],
  [
    "purge-without-proposal",
    "a delete marker ends while a proposal is open",
    ["model/metadata/store/gc.ts", "if (hasOpenProposal(db)) return 0;", ""],
  ],
  [
    "whole-list",
    "a node that missed a purge gets only the changes",
    ["model/metadata/store/outgoing-changes.ts", "!covers(since, own.purged)", "false"],
  ],
  [
    "retire-series",
    "the version vector grows with each start",
    ["model/metadata/replication/rounds.ts", "await this.retireSeries(vector, stable);", ""],
  ],
  [
    "retired-for-new-lists",
    "a node that lacks a mark does not get the rows for which it stands",
    ["model/metadata/store/version-vectors.ts", "if (isNear || !db.defines", "if (asked || !db.defines"],
  ],
  [
    "incomplete-is-silent",
    "a node with a new disk counts as a witness",
    ["model/metadata/replication/freshness.ts", " || !link.answer?.isComplete", ""],
  ],
  [
    "incomplete-is-no-copy",
    "a node that is no member yet counts as a copy",
    ["model/metadata/quorums.ts", "isLenient && !isStrict ?", "isLenient || isStrict ?"],
  ],
  [
    "complete-from-all",
    "a list is complete although a member has not answered",
    [
      "model/metadata/replication/rounds.ts",
      "missing.length === 0",
      "missing.length < members.quorum - 1 + Number(members.quorum === 1)",
    ],
  ],
  [
    "removed-is-silent",
    "a removed member stops counting at once",
    [
      "model/metadata/replication/members.ts",
      "uuid !== view.self && !view.node(uuid)?.peer.isGo",
      "uuid !== view.self && view.node(uuid)",
    ],
  ],
  [
    "removed-for-new-nodes",
    "a new node does not count a member that was just removed",
    ["model/metadata/replication/freshness.ts", " + new Set(unlisted).size", ""],
  ],
  [
    "lower-quorum-after-round",
    "a lower quorum counts before all members know of it",
    [
      "model/metadata/replication/members.ts",
      "return Math.max(this.quorum, this.state.toldQuorum);",
      "return this.quorum;",
    ],
  ],
  [
    "higher-quorum-after-round",
    "a higher quorum counts for reads at once",
    [
      "model/metadata/replication/members.ts",
      "return Math.min(this.state.leastQuorum, this.quorum);",
      "return this.quorum;",
    ],
  ],
  [
    "candidate-first",
    "a new node counts as a member before all members have answered it",
    ["model/metadata/replication/members.ts", '? "member" : "candidate"', '? "member" : "member"'],
  ],
  [
    "found-with-others",
    "a node that has met nobody founds a cluster",
    [
      "model/metadata/replication/members.ts",
      ": joined && nodes.length >= leastReplicas",
      ": nodes.length >= leastReplicas",
    ],
  ],
  [
    "rounds-on-need",
    "idle nodes make rounds",
    ["model/metadata/replication/rounds.ts", "if (this.schedule.isRoundDue()) {", "if (members) {"],
  ],
  [
    "carry-rows",
    "an announcement carries no rows",
    ["model/metadata/replication/exchange.ts", "link.incarnation === undefined || link.isLate", "link"],
  ],
  [
    "carry-without-gap",
    "announced rows are stored although earlier ones are missing",
    ["model/metadata/replication/exchange.ts", " || !this.options.metastore.table.has({ ...seen, ...since })", ""],
  ],
  [
    "refuse-early",
    "a change is stored although too few nodes respond",
    [
      "model/metadata/replication/settling.ts",
      "if (!isFresh && this.isReachable(copies)) return;",
      "if (copies) return;",
    ],
  ],
  [
    "backlog-in-steps",
    "a backlog is one transaction",
    ["model/metadata/store/backlog/application.ts", "comparedCount <= atOnceCount", "comparedCount >= 0"],
  ],
  [
    "backlog-hidden",
    "half a backlog answers reads",
    ["model/metadata/store/backlog/backlog.ts", "table.hidesRows = this.isHalfApplied;", ""],
  ],
  [
    "backlog-holds-writes",
    "garbage is collected by half a backlog",
    ["model/metadata/store/metadata-store.ts", "return mustWait ?", "return mustWait && !call ?"],
  ],
  [
    "backlog-vector-last",
    "half a backlog advances the version vector",
    [
      "model/metadata/store/backlog/application.ts",
      "    saveState(db, { ...state,",
      "adoptVectors(db, end); saveState(db, { ...state,",
    ],
  ],
  [
    "backlog-settings-last",
    "half a backlog changes settings",
    ["model/metadata/store/backlog/application.ts", "? OBJECTS : SETTINGS", "? OBJECTS : OBJECTS"],
  ],
  [
    "backlog-resumed",
    "an interrupted backlog is fetched again",
    ["model/metadata/store/table.ts", "if (!backlog?.bookmark) clearStaged", "clearStaged"],
  ],
  [
    "backlog-after-purge",
    "a backlog is resumed although rows that it has sent are purged",
    ["model/metadata/store/outgoing-changes.ts", "covers(then.since, then.purged)", "covers(then.since, {})"],
  ],
];

export const PROTOCOL_MUTANTS = RULES.map(([name, what, ...edits]) => ({
  name,
  what,
  edits: edits.map(([file, from, to]) => ({ file: `src/${file}`, from, to })),
  hunter: "protocol" as const,
}));
