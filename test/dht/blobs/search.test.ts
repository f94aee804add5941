import { keyOfBytes } from "../../../src/core/key.ts";
import { Search } from "../../../src/dht/blobs/search.ts";
import type { Peer } from "../../../src/dht/peer/peer.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";
import { stub } from "../../support/fakes/stub.ts";
import { type ViewOptions, viewOf } from "../../support/fakes/views.ts";

const KEY = keyOfBytes(Buffer.from("missing"));
const HOME = ["n1", "n2", "n3", "n4", "n5", "n6"];
const PRESENT = { state: "present", sizeBytes: 7 };

/** Ten nodes in epoch 5. `answers` changes what a node says; "silent" makes it hang. */
function setUp(answers: Record<string, object | "silent"> = {}, options: Partial<ViewOptions> = {}) {
  const clock = new ManualClock();
  const asked: string[] = [];
  const peerOf = (uuid: string) =>
    stub<Peer>({
      uuid,
      async has() {
        asked.push(uuid);
        const answer = answers[uuid];
        if (answer === "silent") return new Promise(() => undefined);
        return [{ state: "absent", members: view.membersDigest, epoch: 5, ...answer }];
      },
    });
  const peers = Array.from({ length: 10 }, (_, i) => peerOf(`n${i}`));
  const view = viewOf({ peers, replication: 3, writeQuorum: 2, ...options });
  const trusted = { epoch: 5, homes: { homeOf: () => HOME, plan: { leastCount: 2 } } };
  const shared = { view: () => view, epochs: { epoch: 5, trusted }, clock, silent: new WeakMap() };
  const newSearch = () => new Search(KEY, stub({ ...shared, unknownMembers: { learn: async () => [] } }));

  /** Resolves with the holders or the error code, and with the time that it took. */
  async function outcomeOf(search = newSearch()) {
    asked.length = 0;
    const begunMs = clock.nowMs();
    const searching = search.atHome().then((holders) => (holders.length > 0 ? holders : search.everywhere()));
    const result = searching.then(
      (holders) => holders.map(({ node }) => node.uuid).join(),
      ({ code }) => code,
    );
    const timed = result.then((outcome) => ({ outcome, isQuick: clock.nowMs() === begunMs }));
    await new Promise(setImmediate);
    await clock.advance(5_000);
    return timed;
  }
  return { clock, view, asked, newSearch, outcomeOf };
}

test("a missing blob takes one request to each node of its home", async () => {
  const { outcomeOf, asked } = setUp();
  expect(await outcomeOf()).toEqual({ outcome: "NOT_FOUND", isQuick: true });
  expect(asked).toEqual(HOME);
});

test.each([
  ["is in a later epoch", { epoch: 6 }],
  ["knows no epochs", { epoch: undefined }],
  ["knows other members", { members: "others" }],
  ["has collected the blob", { deleted: "collected" }],
  ["has the tombstone of an unfinished clean-up", { tombstone: { run: 1, memberCount: 10, isPartial: true } }],
  ["has lost a replica", { state: "unknown", lacking: true, wasStored: true }],
])("all nodes are asked once if one at home %s", async (_what, answer) => {
  const { outcomeOf, asked } = setUp({ n2: answer, n9: PRESENT });
  expect((await outcomeOf()).outcome).toBe("n9");
  expect(asked).toHaveLength(10);
});

test.each([
  [["n1", "n8", "n9"], "NOT_FOUND"],
  [["n1", "n2"], "DONT_KNOW"],
])("with %j down, the result is %s", async (dead, expected) => {
  const { outcomeOf } = setUp(Object.fromEntries(dead.map((uuid) => [uuid, "silent" as const])), { dead });
  expect((await outcomeOf()).outcome).toBe(expected);
});

test("a dead node is waited for once, and then not until it has answered again", async () => {
  const answers: Record<string, object | "silent"> = { n3: "silent" };
  const { outcomeOf } = setUp(answers, { dead: ["n3"] });
  expect(await outcomeOf()).toEqual({ outcome: "NOT_FOUND", isQuick: false });
  expect(await outcomeOf()).toEqual({ outcome: "NOT_FOUND", isQuick: true });
  answers["n3"] = PRESENT;
  await outcomeOf();
  expect((await outcomeOf()).outcome).toBe("n3");
});

test.each([
  [0, 5],
  [1_001, 6],
])("%i ms after an owner has denied a download, the search takes %i requests", async (ms, count) => {
  const { clock, view, asked, newSearch, outcomeOf } = setUp();
  const search = newSearch();
  search.noteStatus(view.node("n1")!, { state: "absent", members: view.membersDigest, epoch: 5 });
  await clock.advance(ms);
  expect((await outcomeOf(search)).outcome).toBe("NOT_FOUND");
  expect(asked).toHaveLength(count);
});
