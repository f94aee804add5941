import { Pacer } from "../../../src/core/async/steps.ts";
import { silentLogger } from "../../../src/core/log.ts";
import { Buckets } from "../../../src/model/buckets/buckets.ts";
import { MetadataStore } from "../../../src/model/metadata/store/metadata-store.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";
import { SeededRandom } from "../../support/fakes/seeded-random.ts";
import { unwiredNode } from "../../support/fakes/unwired-node.ts";

test("lists many buckets in steps, without the deleted ones", async () => {
  const services = { clock: new ManualClock(), random: new SeededRandom(1), log: silentLogger() };
  const metastore = await MetadataStore.open({ hooks: unwiredNode().metastore, path: ":memory:", ...services });
  const buckets = new Buckets(metastore);
  const names = Array.from({ length: 210 }, (_, i) => `bucket-${1_000 + i}`);
  for (const name of names) await buckets.set(name, { createdMs: 1 });
  await buckets.remove("bucket-1150");

  let nowMs = 0;
  const pacer = new Pacer({ nowMs: () => nowMs });
  jest.spyOn(metastore, "pacer").mockReturnValue(pacer);
  const pause = jest.spyOn(pacer, "pause");
  const entries = jest.spyOn(metastore.table, "recordEntries");
  const isSlowlyWanted = () => ++nowMs > 0;
  expect(await buckets.listInSteps(isSlowlyWanted)).toEqual(names.filter((name) => name !== "bucket-1150"));
  expect(pause.mock.calls.length).toBeGreaterThan(40);
  expect(Math.max(...entries.mock.results.map(({ value }) => value.length))).toBeLessThan(110);
});
