/** A small part of `npm run campaign limits`. */

import { COMMANDS } from "../../src/api/s3/admin/commands.ts";
import { OPERATIONS } from "../../src/api/s3/operations.ts";
import { ROUTES } from "../../src/api/schemas/routes.ts";
import { http, page, s3 } from "../support/aged/probe.ts";
import { COSTLY_FLOODS, type Flood, floodsOfTables, LONG_RULES } from "../support/limits/floods.ts";
import { runFlood } from "../support/limits/run-flood.ts";
import { ALLOCATED_MAX_BYTES, SmallServer } from "../support/limits/small-server.ts";
import { whyNoMachines } from "../support/machines/machine.ts";

const CLIENT_COUNT = 200;
const TIMEOUT_MS = 240_000;

test("each route and operation that can have a body has a flood", () => {
  const canHaveBody = (request: string) => !/^(GET|HEAD|OPTIONS) /.test(request);
  const routes = ROUTES.flatMap(({ at, methods }) =>
    Object.keys(methods).flatMap((method) => at.map((path) => `${method} ${path}`)),
  );
  const operations = OPERATIONS.filter(({ request }) => canHaveBody(request)).map(({ name }) => name);
  const wanted = [...[...routes, ...Object.keys(COMMANDS)].filter(canHaveBody), ...operations];
  expect(new Set(floodsOfTables().map(({ name }) => name))).toEqual(new Set(wanted));
});

const describeWithMachines = whyNoMachines() ? describe.skip : describe;

describeWithMachines("a server with 256 MiB", () => {
  let server: SmallServer;

  beforeEach(() => {
    server = new SmallServer();
    return server.start();
  });

  afterEach(() => server.remove());

  test.each([
    ["forms of strangers", "stall"],
    ["DeleteObjects with long keys", "finish"],
    ["DeleteObjects in tiny chunks", "finish"],
    ["PutBucketTagging", "stall"],
  ] as const)(
    "serves small requests beside a flood: %s (%s)",
    async (name, manner) => {
      const flood = [...COSTLY_FLOODS, ...floodsOfTables()].find((each) => each.name === name) as Flood;
      const [result] = await runFlood(server, { ...flood, manners: [manner] }, CLIENT_COUNT);
      expect(result?.violations).toEqual([]);
    },
    TIMEOUT_MS,
  );
});

// Each step keeps a core busy for ten to twenty seconds, so each has a time limit of its own.
describeWithMachines("a server with 256 MiB, and more lifecycle rules than fit into them", () => {
  let server: SmallServer;

  beforeAll(async () => {
    server = new SmallServer();
    await server.start();
    for (let i = 0; i < 100; i++) {
      await server.demand(s3(`PUT /ruled${i}`));
      await server.demand(s3(`PUT /ruled${i}?lifecycle`, { body: LONG_RULES }));
    }
  }, TIMEOUT_MS);

  afterAll(() => server.remove());

  test(
    "starts again, and takes an object in each bucket",
    async () => {
      await server.machine.stop();
      await server.start();
      for (let i = 0; i < 100; i++) {
        await server.demand(s3(`PUT /ruled${i}/object`));
        expect(server.allocatedBytes()).toBeLessThan(ALLOCATED_MAX_BYTES);
      }
    },
    TIMEOUT_MS,
  );

  test(
    "goes through all rules for its lists of buckets, and for a backup",
    async () => {
      expect((await server.demand(s3("GET /"))).match(/<Bucket>/g)).toHaveLength(100);
      await server.demand(page("GET /files/"));
      expect((await server.demand(http("GET /backup/?position"))).match(/"rules"/g)).toHaveLength(100);
      expect((await server.demand(s3("GET /ruled0?lifecycle"))).match(/<Rule>/g)).toHaveLength(1_000);
    },
    TIMEOUT_MS,
  );
});
