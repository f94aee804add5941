/** A small version of `npm run campaign aged-store`. It counts pages and rows, which hardly vary with the load. */

import { shapeOf } from "../support/aged/generator.ts";
import { Measurement, PROBES } from "../support/aged/measure.ts";
import { AgedServer } from "../support/aged/server.ts";
import { Fleet } from "../support/machines/fleet.ts";
import { whyNoMachines } from "../support/machines/machine.ts";

const SMALLER_COUNT = 3_000;
const LARGER_COUNT = 30_000;
const JOB_MS = 300;

/** A deeper B-tree can more than double the cost of a request that reads only a few pages. A scan reads thousands. */
const SLACK_PAGE_COUNT = 50;

/** Several jobs may each take a step in the same turn. The larger store has more bans, versions and objects than this. */
const STALL_MAX_ROW_COUNT = 8_000;

const reason = whyNoMachines();
if (reason) console.log(`aged store: skipped, ${reason}`);

(reason ? describe.skip : describe)("in an aged store of ten times the size", () => {
  let fleet: Fleet;
  let smaller: Measurement;
  let larger: Measurement;

  async function start(objectCount: number): Promise<Measurement> {
    const server = new AgedServer(fleet);
    const manyCount = objectCount / 3;
    await server.generate({ ...shapeOf(objectCount), bucketCount: 30, churnCount: manyCount, banCount: manyCount });
    const measurement = new Measurement(server, { METER_COUNTS: "true" });
    await measurement.start(JOB_MS);
    return measurement;
  }

  beforeAll(async () => {
    fleet = new Fleet();
    smaller = await start(SMALLER_COUNT);
    larger = await start(LARGER_COUNT);
    const comparable = PROBES.filter(({ isCapped }) => !isCapped);
    const capped = PROBES.filter(({ isCapped }) => isCapped);
    await Measurement.runRequests([smaller, larger], 2, comparable);
    await Measurement.runRequests([larger], 1, capped);
    await larger.runJobs(JOB_MS);
  }, 900_000);

  afterAll(() => fleet.remove());

  it("every request succeeds, and every job stops when its client leaves", () => {
    expect([...smaller.failures, ...larger.failures]).toEqual([]);
  });

  it("a request reads at most twice as many pages", () => {
    const costs = [...smaller.requests.keys()].map((request) => ({
      request,
      inSmaller: smaller.costOf(request, "pageCount"),
      inLarger: larger.costOf(request, "pageCount"),
    }));
    expect(Math.max(...costs.map(({ inSmaller }) => inSmaller))).toBeGreaterThan(SLACK_PAGE_COUNT);
    expect(costs.filter(({ inSmaller, inLarger }) => inLarger > 2 * inSmaller + SLACK_PAGE_COUNT)).toEqual([]);
  });

  it("neither the start nor a request or a job fetches many rows in one turn of the event loop", () => {
    const rowCounts = larger.maxima("stallRowCount");
    expect(Math.max(...rowCounts.values())).toBeGreaterThan(0);
    expect([...rowCounts].filter(([, count]) => count > STALL_MAX_ROW_COUNT)).toEqual([]);
  });
});
