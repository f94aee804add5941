import { type Key, keyOfBytes } from "../../../src/core/key.ts";
import { type JournalSummary, UploadJournal } from "../../../src/dht/blobs/upload-journal.ts";
import type { ClusterView } from "../../../src/dht/cluster/cluster-view.ts";
import { type JournalCursor, type JournalCursors, parseJournalPage } from "../../../src/dht/peer/journal-protocol.ts";
import { SeededRandom } from "../../support/fakes/seeded-random.ts";
import { stub } from "../../support/fakes/stub.ts";

const random = new SeededRandom(1);
const keysOf = (count: number) => Array.from({ length: count }, (_, i) => keyOfBytes(Buffer.from(String(i))));

/** The journal of node "a", which knows these peers. */
function journalWith(peers: Record<string, object> = {}, { maxCount = 5_000, membersDigest = "all" } = {}) {
  const nodes = Object.entries({ a: {}, ...peers }).map(([uuid, peer]) => ({ uuid, peer, live: true }));
  const node = (uuid: string) => nodes.find((each) => each.uuid === uuid);
  const view = () => stub<ClusterView>({ self: "a", joined: true, membersDigest, nodes, node });
  return new UploadJournal({ view, random, maxCount });
}

function asPeer(journal: UploadJournal) {
  return { readJournal: async (after?: JournalCursor) => parseJournalPage(journal.read(after)) };
}

async function readCluster(
  journal: UploadJournal,
  since: JournalCursors = {},
): Promise<JournalSummary & { keys: Key[] }> {
  const keys: Key[] = [];
  for await (const line of journal.readCluster(since, new AbortController().signal)) {
    if (!("keys" in line)) return { ...line, keys };
    keys.push(...line.keys);
  }
  throw new Error("no summary");
}

test("reports a gap at its first reading, after an overflow, and after a restart", () => {
  const journal = journalWith({}, { maxCount: 3 });
  for (const key of keysOf(1)) journal.add(key);
  const first = journal.read(undefined);
  expect(first).toMatchObject({ keys: [], hasGap: true, next: { count: 0 } });
  for (const key of keysOf(4)) journal.add(key);
  expect(journal.read({ ...first.next, count: 1 })).toMatchObject({ keys: keysOf(4).slice(1), hasGap: false });
  expect(journal.read(first.next).hasGap).toBe(true);
  expect(journalWith().read(first.next).hasGap).toBe(true);
});

test("reads all pages of a member, and reports a gap when that is removed", async () => {
  const other = journalWith();
  const journal = journalWith({ b: asPeer(other) });
  const { cursors } = await readCluster(journal);
  for (const key of keysOf(4_500)) other.add(key);
  expect(await readCluster(journal, cursors)).toMatchObject({
    keys: keysOf(4_500),
    hasGap: false,
    hasAllMembers: true,
  });
  expect((await readCluster(journal, { ...cursors, removed: { id: "", count: 0 } })).hasGap).toBe(true);
});

test.each([
  ["keeps no journal", {}],
  ["does not answer", { readJournal: () => Promise.reject(new Error("down")) }],
  ["knows further members", asPeer(journalWith({}, { membersDigest: "more" }))],
])("a reading is incomplete if a member %s", async (_what, peer) => {
  expect((await readCluster(journalWith({ b: peer }))).hasAllMembers).toBe(false);
});
