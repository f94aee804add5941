import { decodePublication } from "../../../../src/model/metadata/store/format/codec.ts";
import type { StoredPublication } from "../../../../src/model/metadata/store/format/stored-row.ts";
import { compareOrders, idAt, RANK } from "../../../../src/model/metadata/store/order.ts";
import { openTable } from "../../../../src/model/metadata/store/table.ts";
import { SeededRandom } from "../../../support/fakes/seeded-random.ts";

test.each([1, 2, 3])("RANK and compareOrders order any two versions alike (seed %i)", (seed) => {
  const random = new SeededRandom(seed);
  const pick = <T>(values: readonly T[]) => values[Math.floor(random.next() * values.length)] as T;
  // Few distinct values, so that each tie-breaker is reached.
  const times = [0, 9, 16, 1_800_000_000_000, 1_800_000_000_001, 2 ** 48 - 1];
  const ids = Array.from({ length: 8 }, () => idAt(pick(times)) + random.hex(10));
  const table = openTable(":memory:", "a");
  const versions = Array.from({ length: 300 }, () => {
    const order = [pick(times), pick(["", ...ids]), pick([0, 1, 9, 16, 2 ** 32 - 1])] as const;
    const id = pick(ids);
    const shownMs = pick(times);
    const details = pick<StoredPublication>([{}, { shownMs }, { shownMs, order }]);
    const row = table.get(`SELECT ${RANK} AS rank FROM (SELECT ? AS id, ? AS details)`, id, JSON.stringify(details));
    return { id, publication: decodePublication(id, details), rank: Buffer.from(row?.["rank"] as string) };
  });
  table.close();
  for (const a of versions) {
    const differing = versions.find((b) => Math.sign(compareOrders(a, b)) !== Buffer.compare(a.rank, b.rank));
    expect(differing && [a, differing]).toBeUndefined();
  }
});
