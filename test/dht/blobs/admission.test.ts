import { admitUpload } from "../../../src/dht/blobs/admission.ts";
import { FakePeer } from "../../support/fakes/fake-peer.ts";
import { stub } from "../../support/fakes/stub.ts";
import { viewOf } from "../../support/fakes/views.ts";

const ZONES = { a1: "a", a2: "a", b: "b", c: "c" };

function admit({ full, dead = [], quorum }: { full: string[]; dead?: string[]; quorum?: number }) {
  const peers = Object.keys(ZONES).map((uuid) =>
    Object.assign(new FakePeer(uuid), { unreachableBecause: dead.includes(uuid) ? "refused" : null }),
  );
  const shortages = Object.fromEntries(full.map((uuid) => [uuid, "upload" as const]));
  const view = viewOf({ peers, zones: ZONES, replication: 3, writeQuorum: 2, readOnly: full, shortages, dead });
  return admitUpload(
    { quorum },
    { view: () => view, writes: stub({ makeRoom: jest.fn(), admit: async () => undefined }), needsTwoZones: true },
  );
}

test("admits an object while two machines have room", async () => {
  await expect(admit({ full: ["a1", "b"] })).resolves.toBeUndefined();
});

test("refuses an object if all drives with room are on one machine", async () => {
  await expect(admit({ full: ["b", "c"] })).rejects.toMatchObject({ code: "NO_SPACE" });
});

test("refuses an object with a temporary error if the second machine with room is down", async () => {
  await expect(admit({ full: ["b"], dead: ["c"] })).rejects.toMatchObject({ code: "TOO_FEW_COPIES" });
});

test("a cache entry needs no second machine", async () => {
  await expect(admit({ full: ["b", "c"], quorum: 1 })).resolves.toBeUndefined();
});
