import type { ClusterView } from "../../src/cluster/cluster-view.ts";
import { DirectoryTable } from "../../src/files/directory/table.ts";
import { Files } from "../../src/files/files.ts";
import { stub } from "../support/fakes/stub.ts";
import { withAgreement } from "../support/files/agreement.ts";

function publishedAt(id: string, nowMs: number): DirectoryTable {
  const table = Object.assign(new DirectoryTable(":memory:", id), { nowMs });
  table.begin({ id, bucket: "docs", name: "a", expiresMs: null, sizeBytes: 1, details: '{"parts":[]}' });
  table.publish(id);
  return table;
}

test.each([
  ["fails if a change with a wrong time wins", 7_200_000, "DONT_KNOW"],
  ["fails also if that time is nearly right", 1_500, "DONT_KNOW"],
  ["fails if a change with the same time wins", 1_000, "DONT_KNOW"],
  ["succeeds if it wins", 500, undefined],
])("an upload that did not know the changes of others %s", async (_name, otherMs, code) => {
  const [table, other] = [publishedAt("01", 1_000), publishedAt("02", otherMs)];
  const fetchInTime = async () => {
    for (const { versions, end } of [...other.answer({}, 0)]) if (end) table.apply(1, versions, end);
  };
  const view = () => ({ writeQuorum: 2, nodes: ["a", "b", "c"] }) as unknown as ClusterView;
  const spread = async () => ({ copies: 2, needed: 2, confirmed: ["c"] });
  const replication = { readyForChanges: jest.fn(), catchUp: async () => ["b", "c"], spread, fetchInTime };
  const files = new Files(stub(withAgreement({ directory: { table, write: async () => true }, replication, view })));
  const published = files.publish({ needs: "asked", expected: undefined, upload: async () => stub({ id: "01" }) });
  expect(
    await published.then(
      () => undefined,
      ({ code }) => code,
    ),
  ).toBe(code);
});
