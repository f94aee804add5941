import { askPeers } from "../../../../src/model/metadata/replication/remote-reads.ts";
import { answerOf } from "../../../../src/model/objects/lookup.ts";
import { ManualClock } from "../../../support/fakes/manual-clock.ts";
import { messengerOf } from "../../../support/fakes/messenger.ts";
import { isPending, stub } from "../../../support/fakes/stub.ts";

const QUERY = { kind: "file", bucket: "docs", prefix: "a", delimiter: "", from: "", limit: 1 } as const;

test("asks three other live nodes from a random one on, each for two seconds", async () => {
  const clock = new ManualClock();
  const asked: string[] = [];
  const nodes = ["a", "b", "c", "self", "dead", "d"].map((uuid) => {
    const queryMetadata = ({ lacksNames }: { lacksNames: boolean }) =>
      new Promise<never>(() => asked.push(`${uuid} ${lacksNames}`));
    return { uuid, live: uuid !== "dead", peer: { member: messengerOf({ queryMetadata }) } };
  });
  const metastore = { table: { versionVector: () => ({}) }, isComplete: false };
  const answer = askPeers(
    stub({ metastore, view: () => ({ nodes, self: "self" }), clock, random: { next: () => 0.5 } }),
    QUERY,
  );
  await clock.advance(6_000);
  expect(asked).toEqual(["c true", "d true", "a true"]);
  expect(await isPending(answer)).toBe(false);
  expect(clock.pendingTimers).toBe(0);
  expect(await answer).toBeNull();
});

test.each([
  ["file", '{"parts":[1]}'],
  ["list", '{"parts":[]}'],
])("the answer for a %s has %s", (kind, details) => {
  expect(answerOf(stub({ files: [{ state: "live", details: { parts: [1] } }] }), stub({ kind })).files).toEqual([
    { details },
  ]);
});
