import type { ClusterView } from "../../src/cluster/cluster-view.ts";
import { DirectoryTable } from "../../src/files/directory/table.ts";
import { ClusterClock } from "../../src/files/replication/cluster-clock.ts";
import { assertNotOvertaken, fetchEarlierChanges } from "../../src/files/replication/overtaken.ts";
import { ManualClock } from "../support/fakes/manual-clock.ts";

function publishedAt(id: string, nowMs: number): DirectoryTable {
  const table = Object.assign(new DirectoryTable(":memory:", id), { nowMs });
  table.begin({ id, bucket: "docs", name: "a", expiresMs: null, sizeBytes: 1, details: '{"parts":[]}' });
  table.publish(id);
  return table;
}

test.each([
  ["fails if a change with a wrong time wins", 7_200_000, "DONT_KNOW"],
  ["fails also if that time is nearly right", 1_500, "DONT_KNOW"],
  ["succeeds if it wins", 500, undefined],
])("an upload that did not know the changes of others %s", async (_name, otherMs, code) => {
  const [table, other] = [publishedAt("01", 1_000), publishedAt("02", otherMs)];
  const fetchInTime = async () => {
    for (const { versions, end } of [...other.answer({}, 0)]) if (end) table.apply(1, versions, end);
  };
  const view = () => ({ writeQuorum: 2, nodes: ["a", "b", "c"] }) as unknown as ClusterView;
  const checked = assertNotOvertaken(
    { directory: { table, clock: new ClusterClock(new ManualClock()) }, replication: { fetchInTime }, view },
    "01",
    { confirmed: view().nodes.slice(2), hasOwnTime: false },
  );
  expect(await checked.catch((error) => error.code)).toBe(code);
});

test.each([
  [true, 900, true],
  [true, 5_000, "DONT_KNOW"],
  [true, -5_000, "DONT_KNOW"],
  [false, 5_000, true],
])(
  "a change with the node's own time (%s), confirmed by one that is %i ms ahead: %s",
  async (hasOwnTime, aheadMs, result) => {
    const own = new ManualClock();
    const clock = new ClusterClock(own);
    const replication = { fetchInTime: async () => clock.compare("b", own.wallMs() + aheadMs, own.nowMs()) };
    const parts = { directory: { clock }, replication, view: () => ({ writeQuorum: 2, nodes: ["a", "b", "c"] }) };
    const fetched = fetchEarlierChanges(parts as never, { confirmed: [{ uuid: "b" } as never], hasOwnTime });
    expect(await fetched.catch((error) => error.code)).toBe(result);
  },
);
