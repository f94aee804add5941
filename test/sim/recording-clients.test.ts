import { CaskError, type ErrorCode } from "../../src/core/errors.ts";
import { SeededRandom } from "../support/fakes/seeded-random.ts";
import { stub } from "../support/fakes/stub.ts";
import { RecordingClients } from "../support/sim/consistency/clients.ts";

/** Judges a node that accepts an upload and a deletion, and answers the last read with an error. */
async function breachesOf(wasThere: boolean, lastRead: ErrorCode): Promise<string[]> {
  const objects = {
    put: async () => ({ version: { details: { sha1: "ab" } } }),
    remove: async () => wasThere,
    find: () => Promise.reject(new CaskError(lastRead, "as the test wants")),
  };
  const run = { uuid: "a", ready: true, ended: new Promise(() => undefined), objects };
  const breaches: string[] = [];
  const oracle = { breach: (text: string) => breaches.push(text) };
  const cluster = { running: () => [run], time: { nowMs: 0, at: jest.fn() }, count: jest.fn(), say: jest.fn(), oracle };
  const clients = new RecordingClients(stub(cluster), new SeededRandom(1));
  await clients.send("put");
  await clients.send("delete");
  await clients.readAll();
  clients.judge();
  return breaches;
}

test("the judge accepts that a deleted file is missing", async () => {
  expect(await breachesOf(true, "NOT_FOUND")).toEqual([]);
});

test("the judge rejects a deletion that says that an acknowledged file does not exist", async () => {
  expect(await breachesOf(false, "NOT_FOUND")).toEqual([expect.stringContaining("f0 is not linearizable")]);
});

test("the judge rejects a cluster that answers no read after the faults", async () => {
  expect(await breachesOf(true, "DONT_KNOW")).toEqual(["no node answers for f0 after the faults have ended"]);
});
