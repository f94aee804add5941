/** The ways in which a node that is behind can answer differently from a single node. */
export const LAGGING_MUTANTS = [
  {
    name: "acl-from-stale-row",
    what: "a private object becomes public when it is overwritten through a node that is behind",
    hunter: "lagging",
    edits: [
      { file: "src/model/objects/uploads.ts", from: "if (initial.acl === guessed.acl && ", to: "if (" },
      {
        file: "src/model/metadata/store/versions/inheritance.ts",
        from: "if (!MAY_BE_CONCERNED.test(details)) ",
        to: "",
      },
    ],
  },
  {
    name: "batch-delete-hides-policies",
    what: "public downloads get 503 while a node stores the rows of a batch delete in another bucket",
    hunter: "lagging",
    edits: [
      {
        file: "src/model/buckets/bucket-statements.ts",
        from: " || (bucket !== null && this.isConfirmed(bucket))",
        to: "",
      },
    ],
  },
] as const;
