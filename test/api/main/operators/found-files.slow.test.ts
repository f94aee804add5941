import { rm } from "node:fs/promises";
import { join } from "node:path";
import type { Status } from "../../../../src/api/status/status.ts";
import { CaskError } from "../../../../src/core/errors.ts";
import { Put } from "../../../../src/dht/blobs/put.ts";
import { Buckets } from "../../../../src/model/buckets/buckets.ts";
import { ClusterClock } from "../../../../src/model/metadata/store/cluster-clock.ts";
import { MetadataStore } from "../../../../src/model/metadata/store/metadata-store.ts";
import { type StartedNode, startNode } from "../../../../src/server/node/start-node.ts";
import { until } from "../../../support/processes/processes.ts";
import { TemporaryFolders } from "../../../support/processes/temporary-folder.ts";

const folders = new TemporaryFolders();
const OPERATOR = { authorization: "Bearer secret-of-boss" };

let root: string;
let node: StartedNode;
beforeEach(async () => {
  root = await folders.make();
  await start();
});
afterEach(async () => {
  jest.restoreAllMocks();
  await node.stop();
  await folders.removeAll();
});

async function start(): Promise<void> {
  node = await startNode({
    CASK_BACKEND: "disk",
    CASK_DISK_BACKEND_ROOT: root,
    CASK_STATE_DIR: root,
    CASK_FILES_KEEP: "60s",
    CASK_KEEP_FREE: "1MiB",
    CASK_ACCESS_KEYS: "boss:secret-of-boss:admin,anonymous::write",
  });
}

async function loseNames(): Promise<void> {
  await node.stop();
  for (const end of ["", "-wal", "-shm"]) await rm(join(root, `files.sqlite${end}`), { force: true });
  await start();
}

async function send(method: string, path: string, { body = null as string | null, headers = {} } = {}) {
  const answer = await fetch(node.url + path, { method, body: body === null ? null : Buffer.from(body), headers });
  return { status: answer.status, headers: answer.headers, text: await answer.text() };
}

const put = (place: string, body: string, headers = {}) => send("PUT", `/files/${place}`, { body, headers });

async function read(place: string): Promise<string | number> {
  const { status, text } = await send("GET", `/files/${place}`);
  return status === 200 ? text : status;
}

async function ask(method: "GET" | "POST" | "DELETE", query = "") {
  const { text } = await send(method, `/files-found/${query}`, { headers: OPERATOR });
  const lines = text.trimEnd().split("\n");
  return lines.map((line) => JSON.parse(line) as Record<string, unknown>).filter((line) => !isProgress(line));
}

/** A search reports its progress once a second, so the number of these lines depends on the machine. */
function isProgress(line: Record<string, unknown>): boolean {
  return "checked" in line && !("done" in line) && !("error" in line);
}

/** A node serves before it has listed its drive. Until then a search can't say how many replicas there are. */
function untilListed() {
  return until("the node has listed its replicas", async () => (await ask("GET")).at(-1)?.["of"] !== null);
}

it("restores the names, headers and contents of files whose names were lost", async () => {
  const large = "0123456789abcdef".repeat(500_000);
  const headers = { "content-type": "text/special", "x-cask-meta-owner": "Ann" };
  await put("docs/a.txt", "content of a", headers);
  await put("docs/large", large);
  await put("docs/empty", "");
  await put("photos/with%20metadata", "x", { "x-cask-meta-long": "y".repeat(7_000) });
  await send("POST", "/", { body: "no file" });
  await loseNames();
  expect(await read("docs/a.txt")).toBe(404);
  await until("the node notices the loss", async () => {
    const status = (await (await fetch(`${node.url}/status/`, { headers: OPERATOR })).json()) as Status;
    return status.files_without_names.found === 4;
  });
  await untilListed();

  const listed = await ask("GET");
  const names = listed.slice(0, -1).map(({ bucket, name, size }) => `${bucket}/${name} ${size}`);
  expect(names.sort()).toEqual(["docs/a.txt 12", "docs/empty 0", "docs/large 8000000", "photos/with metadata 1"]);
  expect(listed.at(-1)).toEqual({ checked: 5, of: 5, found: 4, unreadable: 0, upload_parts: 0, done: true });
  expect(await read("docs/a.txt")).toBe(404);

  expect((await ask("POST", "?bucket=photos")).at(-1)).toMatchObject({ found: 1, restored: 1, done: true });
  expect(await read("docs/a.txt")).toBe(404);
  expect((await ask("POST")).at(-1)).toMatchObject({ found: 3, restored: 3, done: true });
  expect(await read("docs/large")).toBe(large);
  expect(await read("docs/empty")).toBe("");
  const answer = await send("GET", "/files/docs/a.txt");
  expect(answer.text).toBe("content of a");
  for (const [name, value] of Object.entries(headers)) expect(answer.headers.get(name)).toBe(value);

  expect((await ask("POST")).at(-1)).toMatchObject({ found: 0, restored: 0, done: true });
});

it("shows the newest version of each name, also if it was stored after the loss", async () => {
  for (const body of ["1", "2", "3"]) await put("docs/old", body);
  await put("docs/new", "1");
  await put("docs/deleted", "1");
  await loseNames();
  await put("docs/new", "2");
  await put("docs/deleted", "2");
  await send("DELETE", "/files/docs/deleted");
  expect((await ask("POST")).at(-1)).toMatchObject({ found: 5, done: true });
  expect(await read("docs/old")).toBe("3");
  expect(await read("docs/new")).toBe("2");
  expect(await read("docs/deleted")).toBe(404);
});

it("finds nothing while the names are known", async () => {
  await put("docs/a", "1");
  await put("docs/a", "2");
  await send("DELETE", "/files/docs/a");
  await untilListed();
  expect(await ask("GET")).toEqual([{ checked: 2, of: 2, found: 0, unreadable: 0, upload_parts: 0, done: true }]);
});

it("admits only operators", async () => {
  for (const method of ["GET", "POST", "DELETE"]) expect((await send(method, "/files-found/")).status).toBe(403);
});

describe("small uploads without an open row", () => {
  const status = async () => JSON.parse((await send("GET", "/status/", { headers: OPERATOR })).text);
  const later = (minutes: number) =>
    jest.spyOn(ClusterClock.prototype, "certainMs").mockReturnValue(Date.now() + minutes * 60_000);
  const found = async () => (await ask("GET")).slice(0, -1);

  async function expectRemoval() {
    later(10);
    await node.stop();
    await start();
    await until("only the first file has bytes", async () => (await ask("GET")).at(-1)?.["checked"] === 1);
    expect(await read("docs/a")).toBe("first");
  }

  /** For the disk, that is the same as a kill. */
  async function putWithoutList(work: () => Promise<unknown>) {
    const write = jest.spyOn(MetadataStore.prototype, "write").mockRejectedValue(new CaskError("NO_SPACE", "full"));
    await work();
    write.mockRestore();
  }

  beforeEach(async () => {
    await until("the list is complete", async () => (await status()).names.complete);
    await put("docs/a", "first");
  });

  it("lose their bytes if the quorum is refused after these were stored", async () => {
    const { store } = Put.prototype;
    jest.spyOn(Put.prototype, "store").mockImplementationOnce(async function (this: Put, ...args) {
      return { ...(await store.apply(this, args)), success: false };
    });
    expect((await put("docs/a", "second")).status).toBe(503);
    await expectRemoval();
  });

  it("leave at most 32 blobs behind, however many fail, and only until the list works again", async () => {
    await putWithoutList(async () => {
      for (let round = 0; round < 5; round++)
        await Promise.all([..."bcdefghijk"].map((name) => put(`docs/${name}`, name)));
    });
    expect(await found()).toHaveLength(32);
    await put("docs/b", "b");
    await until("all have a row", async () => (await found()).length === 0);
  });

  it("are counted after a crash, and discarded by their id once they can't be running", async () => {
    await putWithoutList(() => put("docs/a", "second"));
    await node.stop();
    await start();
    await until("it is counted", async () => (await status()).files_without_names.found === 1);
    expect((await status()).files_without_names.interrupted).toBe(true);
    const query = `?ids=${(await found())[0]?.["id"]}`;
    expect((await ask("DELETE", query))[0]).toMatchObject({
      discarded: false,
      reason: expect.stringContaining("running"),
    });
    later(6);
    expect(await ask("DELETE")).toMatchObject([{ error: { code: "BAD_REQUEST" } }]);
    expect(await ask("DELETE", `?ids=${"0".repeat(32)}`)).toMatchObject([{ found: 0, done: true }]);
    expect(await ask("DELETE", query)).toMatchObject([{ name: "a", discarded: true }, { done: true }]);
    await expectRemoval();
  });

  it("succeed if an operator restores names while they run", async () => {
    const { store } = Put.prototype;
    jest.spyOn(Put.prototype, "store").mockImplementationOnce(async function (this: Put, ...args) {
      const stored = await store.apply(this, args);
      expect((await ask("POST")).at(-1)).toMatchObject({ restored: 1 });
      return stored;
    });
    expect((await put("docs/a", "first")).status).toBeLessThan(300);
    await expectRemoval();
  });

  it("stay while they may be locked or the time is in doubt, also after a scrub", async () => {
    await putWithoutList(() => put("docs/a", "second"));
    const query = `?ids=${(await found())[0]?.["id"]}`;
    later(6).mockReturnValue(null);
    expect((await ask("DELETE", query))[0]).toMatchObject({ reason: expect.stringContaining("clocks") });
    later(100_000);
    jest.spyOn(Buckets.prototype, "history").mockReturnValue({ objectLock: {} });
    expect((await ask("DELETE", query))[0]).toMatchObject({ reason: "it may be locked" });
    await node.stop();
    await start();
    expect((await send("POST", "/workers/scrub/resume/", { headers: OPERATOR })).status).toBe(200);
    await until("a scrub has read both", async () => {
      const { bytes, lastPassSeconds } = (await status()).repair.scrub;
      return bytes > 0 && lastPassSeconds !== null;
    });
    expect(await found()).toHaveLength(1);
  });

  it("are not confused with files whose list was lost", async () => {
    await loseNames();
    later(6);
    const [answer] = await ask("DELETE", `?ids=${(await found())[0]?.["id"]}`);
    expect(answer).toMatchObject({ discarded: false, reason: expect.stringContaining("lost") });
  });
});
