type Edit = readonly [file: string, from: string, to: string];

const NO_GUARD: Edit = [
  "cli/backup/restoring/access-guard.ts",
  ".filter((settings) => !haveSameAccess(settings, present))",
  ".filter(() => false)",
];

const NO_CONSENSUS: Edit = [
  "model/metadata/update-record.ts",
  "usesDecider = !replicator.isAlone",
  "usesDecider = false",
];

const RULES: ReadonlyArray<readonly [name: string, what: string, ...edits: Edit[]]> = [
  [
    "restore-keeps-deny",
    "a bucket that got an object before the restore keeps its own policy",
    [
      "cli/backup/restoring/choose-settings.ts",
      "strictest(name, saved, hasVersions ? settings : withGrantsOf(saved, settings))",
      "accessSettingsOf(hasVersions ? settings : saved)",
    ],
    NO_GUARD,
  ],
  [
    "prefix-keeps-block",
    "the restore of a prefix ignores the saved restrictions",
    [
      "cli/backup/restoring/restore-lines.ts",
      "if (enclosing) await buckets.restore(enclosing, { isPartial: true });",
      "",
    ],
  ],
  ["restore-guard", "a restore into a bucket that was opened up publishes objects", NO_GUARD],
  [
    "history-keeps-deny",
    "the history of a deleted bucket has no Deny",
    ["api/access/history-access.ts", "statementsOfPolicy(settings, question.bucket)", "[]"],
  ],
  [
    "history-not-inherited",
    "the next owner of a bucket name reads the history",
    ["api/access/history-access.ts", "readers.includes(this.fingerprintOf(caller.key))", "readers"],
  ],
  [
    "rollback-keeps-restrictions",
    "a deleted bucket's objects return without its restrictions",
    ["model/buckets/bucket-requests.ts", "await this.set(bucket, needed, { basedOn: settings });", ""],
  ],
  [
    "policy-identity",
    "sessions of a removed policy get the built-in one",
    ["api/access/temporary-credentials.ts", "stored.policyIdOf(name)", '""'],
  ],
  [
    "user-identity",
    "cookies and links revive with a user that is added again",
    ["model/iam/stored-keys.ts", "JSON.stringify([name, validSinceMs(row), secret])", "JSON.stringify([name, secret])"],
  ],
  [
    "password-keeps-deny",
    "a new password drops a policy that is attached at the same moment",
    [
      "model/iam/stored-keys.ts",
      "await this.update(former, former.isUser ? {} : { isUser: true }, secret);",
      "await this.addRow({ ...key, secret }, nowMs, []);",
    ],
  ],
  [
    "implicit-bucket-lasts",
    "a bucket vanishes with its last object, and leaves its history to the next owner of the name",
    ["model/buckets/buckets.ts", "await this.implicit.add(version);", "return;"],
  ],
  [
    "listing-hides-history",
    "the next owner of a bucket name lists the history",
    ["api/access/access.ts", "this.history.hiddenFrom(caller)", "() => false"],
  ],
  [
    "versions-not-inherited",
    "the next owner of a versioned bucket's name reads its versions",
    [
      "model/buckets/deleted-buckets.ts",
      'version.state === "live" &&',
      '(version.state === "live" || version.details.isVersioned) &&',
    ],
  ],
  [
    "edit-keeps-removal",
    "an edit revives a service account that is removed at the same moment",
    ["model/metadata/store/record-updates.ts", "{ atMs, order, ", "{ atMs, "],
    NO_CONSENSUS,
  ],
  [
    "edit-is-conditional",
    "an edit brings back the secret or the policy that another node replaces at the same moment",
    NO_CONSENSUS,
  ],
];

export const ACCESS_MUTANTS = RULES.map(([name, what, ...edits]) => ({
  name,
  what,
  edits: edits.map(([file, from, to]) => ({ file: `src/${file}`, from, to })),
  hunter: "access" as const,
}));
