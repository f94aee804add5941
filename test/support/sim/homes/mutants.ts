const EPOCHS = "src/dht/cluster/homes/epochs.ts";

/** The ways in which a search that asks only the home of a blob can deny one that exists. */
export const HOME_MUTANTS = [
  {
    name: "trusts-a-changing-ring",
    what: "a search trusts the six nodes of the present ring, before the members have caught up with it",
    hunter: "homes",
    edits: [
      {
        file: EPOCHS,
        from: 'const homes = this.wanted;\n    return homes && this.state.stage === "confirmed" ?',
        to: "const homes = this.presentHomes();\n    return homes ?",
      },
    ],
  },
  {
    name: "needs-no-witnesses",
    what: "the small side of a partition acknowledges uploads that the other side would not find",
    hunter: "homes",
    edits: [
      { file: "src/dht/cluster/homes/witnesses.ts", from: "if (!pledged) return true;", to: "if (key) return true;" },
    ],
  },
  {
    name: "inherits-no-pledge",
    what: "a new node acknowledges uploads without regard to the homes that the others trust",
    hunter: "homes",
    edits: [{ file: EPOCHS, from: "if (offered && offered.epoch >", to: "if (offered && 0 >" }],
  },
  {
    name: "overlooks-strays",
    what: "a node checks an epoch although full disks keep its blobs from their homes",
    hunter: "homes",
    edits: [{ file: "src/dht/repair/reconcile.ts", from: "!homes.isAtHome(key, holdersOf(key))", to: "!key" }],
  },
  {
    name: "forgets-a-rollback",
    what: "nodes trust their epoch again after all of them have run 0.11",
    hunter: "homes",
    edits: [{ file: "src/dht/node/members.ts", from: "known.keepsEpochs === true", to: "true" }],
  },
] as const;
