import { DAY_MS } from "../../../../src/core/limits.ts";
import { DEFAULTS } from "../../../../src/model/buckets/settings.ts";
import { openObjectNodes } from "../../../support/metadata/object-nodes.ts";

const { signal } = new AbortController();
const RULE = { id: "a", isEnabled: true, form: "filter", prefix: "tmp/", days: 1 } as const;

test.each([
  { hasRules: false, isNoted: false, isSwitched: true },
  { hasRules: true, isNoted: true, isSwitched: true },
  // The purged events may have been expiries, which must not end an import.
  { hasRules: true, isNoted: false, isSwitched: false },
])("after a client's object is deleted and purged: %j", async ({ hasRules, isNoted, isSwitched }) => {
  const { a, clock } = await openObjectNodes({ names: "a", quorum: 1 });
  const { importedBuckets } = a.objects;
  const wanted = { ...DEFAULTS, lifecycle: hasRules ? { rules: [RULE] } : undefined };
  await importedBuckets.open({ bucket: "docs", source: "source", wanted, isDryRun: false });
  await importedBuckets.set("docs", "lifecycle rules", wanted, false);
  await importedBuckets.noteSwitch("docs");
  expect(await importedBuckets.isSwitched("docs")).toBe(false);

  const { version } = await a.put("of a client");
  expect(await importedBuckets.isSwitched("docs")).toBe(true);
  if (isNoted) await importedBuckets.noteSwitch("docs");
  await a.objects.remove("docs", "a", undefined, "client");
  for (let step = 0; step < 5; step++) {
    await clock.advance(30 * DAY_MS);
    await a.collector.step(signal);
  }
  expect(a.metastore.table.version(version.id)).toBeNull();
  expect(await importedBuckets.isSwitched("docs")).toBe(isSwitched);
});
