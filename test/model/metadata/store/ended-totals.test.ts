import { GONE } from "../../../../src/model/metadata/store/format/stored-row.ts";
import { openTable } from "../../../../src/model/metadata/store/table.ts";

/** Adds overwritten versions of three keys, so that batches end within a key. */
const INSERT_ENDED = `WITH RECURSIVE numbers (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM numbers LIMIT ?)
  INSERT INTO versions (id, bucket, name, state, changed_ms, size, details, series, number)
  SELECT format('%032d', i), 'docs', 'key' || (i % 3), ${GONE}, i, 2, '{}', 1, i FROM numbers`;

test.each([1, 4_999, 5_000, 5_001, 17_000])("counts %i ended versions, at most 5,000 in a step", (count) => {
  const table = openTable(":memory:", "own");
  table.run(INSERT_ENDED, count);
  const counting = table.endedTotals();
  let stepCount = 1;
  let step = counting.next();
  for (; !step.done; step = counting.next()) stepCount++;
  expect(step.value).toEqual({ files: count, bytes: 2 * count, isExact: count <= 5_000 });
  expect(stepCount).toBeGreaterThan(count / 5_000);
});
