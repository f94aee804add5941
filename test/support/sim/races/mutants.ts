/**
 * The ways in which one of two overlapping requests can be lost. Each names its pairs, because a seed has few of all.
 */
export const RACE_MUTANTS = [
  {
    name: "unconditional-self-copy",
    what: "a copy of an object onto itself undoes an upload or a deletion that overlaps it",
    hunter: "races",
    options: ["--pair", "CopyObject:onto-itself+PutObject,CopyObject:onto-itself+DeleteObject"],
    edits: [
      {
        file: "src/api/s3/copy-object.ts",
        from: "const edits = isOfCurrent && !onlyAdds(exchange, described) ? source : undefined;",
        to: "const edits = undefined;",
      },
    ],
  },
  {
    name: "acl-not-passed-on",
    what: "an object stays public if it is made private during an overwrite",
    hunter: "races",
    options: ["--pair", "PutObject+PutObjectAcl:private"],
    edits: [
      {
        file: "src/model/metadata/store/versions/inheritance.ts",
        from: "if (!MAY_BE_CONCERNED.test(details)) return;",
        to: "return;",
      },
    ],
  },
  {
    name: "bucket-deleted-without-fence",
    what: "DeleteBucket and an upload both succeed, and the bucket lives on without its settings",
    hunter: "races",
    options: ["--pair", "PutObject+DeleteBucket"],
    edits: [
      {
        file: "src/model/buckets/bucket-deletion.ts",
        from: "await metastore.records.put(FENCES, fenceKey, {});",
        to: "",
      },
      { file: "src/model/buckets/bucket-deletion.ts", from: "await replicator.exchangeWithRunning();", to: "" },
    ],
  },
  {
    name: "upload-misses-deletion",
    what: "an upload that begins after a bucket's deletion, but before its node has heard of that, succeeds too",
    test: "test/model/objects/overlapping-requests.test.ts",
    edits: [
      { file: "src/model/metadata/store/bucket-fence.ts", from: " || hasMissedDeletion(deletions, upload)", to: "" },
    ],
  },
  {
    name: "late-deletion-drops-restrictions",
    what: "a node that has crashed in DeleteBucket returns, and the bucket keeps its objects but loses its Deny and its lock",
    hunter: "races",
    options: ["--pair", "DeleteBucket+PutObject", "--state", "empty/deny", "--crashes", "yes"],
    edits: [{ file: "src/model/metadata/store/changes.ts", from: "if (mark) putRecord(db, mark);", to: "" }],
  },
  {
    name: "late-publication-is-inherited",
    what: "a public-read that has failed in a crash arrives later, and publishes other content that was made private since",
    hunter: "races",
    options: [
      ...["--pair", "PutObjectAcl:public-read+PutObjectAcl:private", "--state", "unversioned/public/private"],
      ...["--follow-ups", "PutObject,PutObjectAcl:private", "--crashes", "yes"],
    ],
    edits: [
      { file: "src/model/objects/attribute-changes.ts", from: 'attributes.acl !== "private" && ', to: "" },
      {
        file: "src/model/metadata/store/versions/inheritance.ts",
        from: "return madePrivateMs(details, attributeTimesMs);",
        to: "return changedAsCurrentMs(version, attribute) ?? 0;",
      },
      {
        file: "src/model/metadata/store/versions/inheritance.ts",
        from: '"acl" ? "private" :',
        to: '"acl" ? inheritedAcl(source.details) :',
      },
    ],
  },
  {
    name: "private-is-not-stored-again",
    what: "private is acknowledged without being stored, and loses to a public-read that has failed in a crash before",
    hunter: "races",
    options: [
      ...["--pair", "PutObjectAcl:public-read+PutObjectAcl:private", "--state", "unversioned/public/private"],
      ...["--crashes", "yes"],
    ],
    edits: [{ file: "src/model/objects/attribute-changes.ts", from: 'attributes.acl !== "private" && ', to: "" }],
  },
  {
    name: "change-by-id-hides-private",
    what: "a change of the former version by its id keeps an overlapping private from the new one",
    hunter: "races",
    options: [
      ...["--pair", "PutObjectAcl:private+PutObject", "--state", "versioned/public/plain"],
      ...["--follow-ups", "PutObjectAcl:version", "--crashes", "no"],
    ],
    edits: [
      {
        file: "src/model/metadata/store/versions/inheritance.ts",
        from: "return madePrivateMs(details, attributeTimesMs);",
        to: 'return details.acl === "private" ? (changedAsCurrentMs(version, attribute) ?? 0) : 0;',
      },
    ],
  },
  {
    name: "publication-by-id-hides-private",
    what: "a public-read for the former version by its id keeps an overlapping private from the new one",
    hunter: "races",
    options: [
      ...["--pair", "PutObjectAcl:private+PutObject", "--state", "versioned/public/plain"],
      ...["--follow-ups", "PutObjectAcl:version-public-read", "--crashes", "no"],
    ],
    edits: [{ file: "src/model/metadata/store/format/details-updates.ts", from: "isHidden && ", to: "false && " }],
  },
  {
    name: "setting-outlives-deletion",
    what: "an empty bucket gets a policy before a crashed node brings its deletion, and keeps that policy but not its lock",
    hunter: "races",
    options: ["--pair", "DeleteBucket+PutBucketPolicy", "--state", "empty/locked", "--crashes", "yes"],
    edits: [{ file: "src/model/buckets/buckets.ts", from: "if (canOutliveDeletion)", to: "if (false)" }],
  },
  {
    name: "key-created-twice",
    what: "two nodes both create an access key of one name, and one of the secrets does not work",
    hunter: "races",
    options: ["--pair", "http:add-key+http:add-key"],
    edits: [
      {
        file: "src/model/metadata/update-record.ts",
        from: "const usesDecider = await replicator.canDecide();",
        to: "const usesDecider = false;",
      },
    ],
  },
  {
    name: "lifecycle-outruns-tagging",
    what: "a tag is removed successfully, while another node expires the object because of that tag",
    hunter: "races",
    options: ["--pair", "lifecycle+DeleteObjectTagging"],
    edits: [
      {
        file: "src/model/objects/attribute-changes.ts",
        from: 'if ("tags" in change.attributes) await assertOutranLifecycle(services, former, change);',
        to: "",
      },
    ],
  },
] as const;
