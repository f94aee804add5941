import { keyOfBytes } from "../../../../src/core/key.ts";
import type { ReplicaStatus } from "../../../../src/dht/peer/peer.ts";
import { Tombstones } from "../../../../src/model/objects/standalone/clean-up/tombstones.ts";
import { stub } from "../../../support/fakes/stub.ts";

const BYTES = Buffer.from("an unused blob");
const KEY = keyOfBytes(BYTES);

/** Three members took part in the clean-up. */
const COLLECTED: ReplicaStatus = { state: "absent", tombstone: { run: 1, memberCount: 3 } };
const ABSENT: ReplicaStatus = { state: "absent" };
const QUARANTINED: ReplicaStatus = { state: "unknown", reason: "damaged", lacking: true, wasStored: true };

test.each<[string, ReplicaStatus[], boolean]>([
  ["all members have a tombstone", [COLLECTED, COLLECTED, COLLECTED], true],
  ["one member is new", [COLLECTED, COLLECTED, COLLECTED, ABSENT], true],
  ["one member has a new disk", [COLLECTED, COLLECTED, ABSENT], true],
  ["two members have new disks", [COLLECTED, ABSENT, ABSENT], false],
  ["two members were removed", [COLLECTED], false],
  ["two new members may have held an upload", [COLLECTED, COLLECTED, COLLECTED, ABSENT, ABSENT], false],
  ["a new member has lost a replica", [COLLECTED, COLLECTED, COLLECTED, QUARANTINED], false],
])(
  "with uploads of two replicas, if %s, a missing blob counts as collected or not",
  async (_name, statuses, expected) => {
    const nodes = statuses.map((status, i) => ({ uuid: `node${i}`, live: true, peer: { has: async () => [status] } }));
    const blobs = new Tombstones(stub({ view: () => ({ nodes, leastReplicas: 2 }) }));
    const collected = await blobs.among([KEY], new AbortController().signal);
    expect(collected.has(KEY)).toBe(expected);
  },
);
