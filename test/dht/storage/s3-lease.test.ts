import { StateFile } from "../../../src/dht/storage/fs/state-file.ts";
import { S3_TIMING } from "../../../src/dht/storage/s3/client.ts";
import { S3Owner } from "../../../src/dht/storage/s3/prefix-lease.ts";
import type { S3BackendOptions } from "../../../src/dht/storage/s3/s3.ts";
import { JumpingClock } from "../../support/fakes/jumping-clock.ts";
import { until } from "../../support/processes/processes.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";
import { CONDITION_HABITS, type FakeObject, type FakeRequest, FakeS3, failure } from "../../support/s3/fake-s3.ts";
import { BUCKET } from "../../support/s3/s3-server.ts";
import { openS3 } from "../../support/s3/s3-under-test.ts";
import { bytesOf, storeBlob } from "../../support/storage/store-blob.ts";

const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());

const NAME = "n/cask.json";
const ACKNOWLEDGEMENT = { status: 200, headers: { etag: '"1"' }, bytes: Buffer.alloc(0) };
const SUCCESSOR = { format: 1, store: "aaaaaaaa", uuid: "node-a", nonce: "successor" };

let s3: FakeS3;
let stateDir: string;
beforeEach(async () => {
  s3 = await FakeS3.start(BUCKET);
  stateDir = await folders.make();
});
afterEach(() => s3.stop());

const open = (more: Partial<S3BackendOptions> = {}) => openS3(s3.url, { prefix: "n", stateDir, ...more });
const stored = () => s3.objects.get(NAME) as FakeObject;
const record = () => JSON.parse(stored().bytes.toString());
const putRecord = (value: object) => s3.put(NAME, Buffer.from(JSON.stringify(value)));
const isLeaseWrite = ({ method, name }: FakeRequest) => method === "PUT" && name === NAME;

/** Runs `act` just before the server executes the next write of the lease. */
function beforeNextWrite(act: () => void): void {
  s3.fault = (request) => {
    if (!isLeaseWrite(request)) return undefined;
    s3.fault = () => undefined;
    act();
    return undefined;
  };
}

describe.each(CONDITION_HABITS)("on a server whose habit with conditions is %s", (habit) => {
  beforeEach(() => {
    s3.conditions = habit;
  });

  test("a node renews and releases its lease, and starts again on another machine", async () => {
    const { backend, notices } = await open();
    const taken = stored();
    await backend.probe();
    expect(stored().metadata).not.toEqual(taken.metadata);
    await expect(open({ stateDir: await folders.make() })).rejects.toThrow("is in use by another process");
    await backend.close();
    expect(record().nonce).toBeNull();
    const warning = expect.stringContaining("does not support conditional writes");
    expect(notices).toEqual(typeof habit === "number" ? [warning] : []);
    const { backend: next } = await open({ stateDir: await folders.make() });
    expect(next.store).toBe(backend.store);
    await next.close();
  });

  test("a killed process restarts immediately with its own state folder", async () => {
    const { backend } = await open();
    const left = stored();
    await backend.close();
    s3.objects.set(NAME, left);
    const { backend: next } = await open();
    expect(next.store).toBe(backend.store);
    await next.close();
  });

  test("a process whose lease was taken stops for good, and leaves the record to its successor", async () => {
    const { backend, lost } = await open();
    putRecord(SUCCESSOR);
    await expect(backend.probe()).rejects.toThrow("was taken by node node-a (start successor)");
    expect(lost).toMatchObject([{ code: "ROOT_IN_USE" }]);
    await expect(storeBlob(backend, bytesOf(10))).rejects.toMatchObject({ code: "ROOT_IN_USE" });
    await backend.close();
    expect(record()).toEqual(SUCCESSOR);
  });

  test("a process that stops does not release the lease of its successor", async () => {
    const { backend } = await open();
    putRecord(SUCCESSOR);
    await backend.close();
    expect(record()).toEqual(SUCCESSOR);
  });

  test("a record that has vanished is written again, and reported", async () => {
    const onRecordMissing = jest.fn();
    const { backend } = await open({ onRecordMissing });
    await backend.probe();
    expect(onRecordMissing).not.toHaveBeenCalled();
    s3.objects.delete(NAME);
    await backend.probe();
    expect(onRecordMissing).toHaveBeenCalledTimes(1);
    expect(record().store).toBe(backend.store);
    await backend.close();
  });

  test("a write counts although its response was lost", async () => {
    const { backend, lost } = await open();
    await backend.probe();
    s3.fault = (request) => {
      if (!isLeaseWrite(request)) return undefined;
      s3.fault = () => undefined;
      return { spoil: () => failure(502, "BadGateway") };
    };
    await backend.probe();
    expect(lost).toEqual([]);
    await backend.close();
  });

  test("one delayed write of a killed predecessor does not end the lease, but a second one does", async () => {
    const killed = { ...SUCCESSOR, nonce: "killed" };
    putRecord(killed);
    await new StateFile(stateDir, "s3-claim.json").write(["killed"]);
    const { backend, lost } = await open();
    putRecord(killed);
    s3.fault = (request) => (isLeaseWrite(request) ? { answer: failure(403, "AccessDenied") } : undefined);
    await expect(backend.probe()).rejects.toThrow("AccessDenied");
    s3.fault = () => undefined;
    await backend.probe();
    expect(record().nonce).not.toBe("killed");
    expect(lost).toEqual([]);
    putRecord({ ...killed, renewed: "again" }); // So it is alive, and the state folder was copied.
    await expect(backend.probe()).rejects.toMatchObject({ code: "ROOT_IN_USE" });
    await backend.close();
  });

  test("a delayed write of the process itself does not end its lease", async () => {
    const { backend, lost } = await open();
    const delayed = putRecord({ ...record(), renewed: "earlier" });
    await backend.probe();
    beforeNextWrite(() => s3.objects.set(NAME, delayed));
    await backend.probe().catch(() => undefined); // A condition refuses this renewal.
    await backend.probe();
    expect(record().renewed).not.toBe("earlier");
    expect(lost).toEqual([]);
    await backend.close();
  });
});

test.each(["obeys", "wantsBareEtags"] as const)(
  "a condition protects a successor that writes between the read and the write: %s",
  async (habit) => {
    s3.conditions = habit;
    const { backend } = await open();
    await backend.probe();
    beforeNextWrite(() => putRecord(SUCCESSOR));
    await expect(backend.probe()).rejects.toMatchObject({ code: "ROOT_IN_USE" });
    expect(record()).toEqual(SUCCESSOR);
    await backend.close();
  },
);

test.each([
  { server: "refuses", answer: failure(412, "PreconditionFailed"), message: "PreconditionFailed" },
  {
    server: "acknowledges but drops",
    answer: ACKNOWLEDGEMENT,
    message: "does not return the n/cask.json that this node has just written",
  },
])("a renewal fails if the server $server every write, and later ones keep their condition", async (row) => {
  const { backend, lost, notices } = await open();
  s3.fault = (request) => (isLeaseWrite(request) ? { answer: row.answer } : undefined);
  await expect(backend.probe()).rejects.toMatchObject({
    code: "STORAGE_FAILED",
    message: expect.stringContaining(row.message),
  });
  s3.fault = () => undefined;
  const { etag } = stored();
  await backend.probe();
  expect(s3.requests.findLast(isLeaseWrite)?.headers["if-match"]).toBe(etag);
  expect({ lost, notices }).toEqual({ lost: [], notices: [] });
  await backend.close();
});

describe("routine renewals", () => {
  async function openAtRest() {
    const clock = new JumpingClock();
    const opened = await open({ clock });
    const passInterval = async () => {
      const renewing = jest.spyOn(S3Owner.prototype, "renew");
      s3.requests.length = 0;
      clock.jump(S3_TIMING.ownerRenewMs);
      await until("a renewal has begun", async () => renewing.mock.results.length > 0);
      await Promise.allSettled([renewing.mock.results[0]?.value]);
      renewing.mockRestore();
      return s3.requests.map(({ method }) => method).join(" ");
    };
    return { ...opened, passInterval };
  }

  test("take one read and one write each", async () => {
    const { backend, passInterval } = await openAtRest();
    for (let count = 0; count < 3; count++) expect(await passInterval()).toBe("GET PUT");
    await backend.close();
  });

  test("whose writes are dropped are reported, and the node then stores nothing", async () => {
    const { backend, notices, passInterval } = await openAtRest();
    s3.fault = (request) => (isLeaseWrite(request) ? { answer: ACKNOWLEDGEMENT } : undefined);
    await passInterval();
    await passInterval();
    expect(notices).toEqual([expect.stringContaining("does not return the n/cask.json")]);
    await expect(storeBlob(backend, bytesOf(10))).rejects.toThrow("does not return the n/cask.json");
    await backend.close();
  });

  test("notice a successor on a server that ignores conditions", async () => {
    s3.conditions = "ignores";
    const { backend, lost, passInterval } = await openAtRest();
    await passInterval();
    putRecord(SUCCESSOR);
    expect(await passInterval()).toBe("GET");
    expect(lost).toMatchObject([{ code: "ROOT_IN_USE" }]);
    await backend.close();
  });

  test("leave no old versions of the record behind", async () => {
    s3.versions = new Set();
    const { backend, passInterval } = await openAtRest();
    for (let count = 0; count < 3; count++) await passInterval();
    await backend.close();
    expect([...s3.versions]).toEqual([stored().version]);
  });
});

test("a node starts after an earlier release could neither renew nor release its lease, nor start again", async () => {
  s3.conditions = "wantsBareEtags";
  putRecord({ ...SUCCESSOR, nonce: "first" });
  await new StateFile(stateDir, "s3-claim.json").write(["first", "refused", "refused again"]);
  const { backend } = await open();
  expect(backend.store).toBe(SUCCESSOR.store);
  await backend.close();
});

test("a start that fails remembers itself and 100 former processes", async () => {
  const nonces = new StateFile(stateDir, "s3-claim.json");
  await nonces.write(Array(101).fill("former"));
  s3.fault = (request) => (isLeaseWrite(request) ? { answer: failure(403, "AccessDenied") } : undefined);
  await expect(open()).rejects.toThrow("AccessDenied");
  expect(await nonces.read()).toEqual([...Array(100).fill("former"), expect.not.stringMatching("former")]);
});

test.each([{ uuid: 1 }, { nonce: 1 }])("a record with %j is damaged", async (fields) => {
  putRecord({ ...SUCCESSOR, ...fields });
  await expect(open()).rejects.toThrow("is damaged");
});

test("a record from the server's future has its whole lifetime left", async () => {
  s3.objects.set(NAME, { ...putRecord(SUCCESSOR), modified: new Date(Date.now() + 3_600_000) });
  await expect(open()).rejects.toThrow(/lease 0 s ago.* in 120 s$/);
});

test("a lease is released after a running renewal", async () => {
  const { backend, notices } = await open();
  await Promise.all([backend.probe(), backend.close()]);
  expect(record().nonce).toBeNull();
  expect(notices).toEqual([]);
});
