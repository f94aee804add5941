import { PutObjectCommand } from "@aws-sdk/client-s3";
import { SystemClock } from "../../../src/core/async/clock.ts";
import { SystemRandom } from "../../../src/core/random.ts";
import { assertNoFormerNode } from "../../../src/dht/storage/s3/former-nodes.ts";
import { startNode } from "../../../src/server/node/start-node.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";
import { BUCKET, FAKE_S3, placeOn, type S3Server, s3Settings } from "../../support/s3/s3-server.ts";

const UUID = "0a1b2c3d-0000-4000-8000-000000000001";

const folders = new TemporaryFolders();
let server: S3Server;
beforeEach(async () => {
  server = await FAKE_S3.start();
});
afterEach(() => server.stop());
afterAll(() => folders.removeAll());

const put = (Key: string, Body = "content") => server.client.send(new PutObjectCommand({ Bucket: BUCKET, Key, Body }));
const putReplica = (prefix: string) => put(`${prefix}/blobs/sha1/${"0".repeat(40)}`);
const putLease = (nonce: string | null) => put(`${UUID}/cask.json`, JSON.stringify({ nonce }));

/** Sleeping takes no time. */
class SkippingClock extends SystemClock {
  onSleep: () => Promise<unknown> = async () => undefined;
  private skippedMs = 0;

  override nowMs(): number {
    return super.nowMs() + this.skippedMs;
  }

  override async sleep(ms: number): Promise<void> {
    this.skippedMs += ms;
    await this.onSleep();
  }
}

function search(hasNeighbors: boolean, clock = new SkippingClock()): Promise<void> {
  const place = placeOn(server.url, "");
  const random = new SystemRandom();
  return assertNoFormerNode({ place, stateDir: "state", hasNeighbors, clock, random, onNotice: () => undefined });
}

test("a node that has lost its state folder refuses to start, and its advice brings its blobs back", async () => {
  const settings = { ...s3Settings(server.url), CASK_KEEP_FREE: "1MiB" };
  const first = await startNode(settings);
  const stored = await fetch(first.url, { method: "POST", body: Buffer.from("a blob") });
  const { key } = (await stored.json()) as { key: string };
  await first.stop();

  const inNewFolder = { ...settings, CASK_STATE_DIR: await folders.make() };
  await expect(startNode(inNewFolder)).rejects.toThrow("CASK_STATE_DIR");
  const refusal = await startNode(inNewFolder).then(String, String);
  const again = await startNode({ ...inNewFolder, CASK_UUID: /CASK_UUID=([\w-]+)/.exec(refusal)?.[1] as string });
  try {
    expect(await (await fetch(`${again.url}/file/${key}/`)).text()).toBe("a blob");
  } finally {
    await again.stop();
  }
});

test("other objects, named nodes and nodes without replicas do not stop a first start", async () => {
  await put("0-top");
  await put("archive/a");
  await putReplica("edge");
  await putLease(null);
  await expect(search(false)).resolves.toBeUndefined();
});

test("a former node is found behind other objects and prefixes", async () => {
  for (const name of ["0", "0-top", "00/a", "00/b", "0a1b2c3d", "0a1b2c3d-0/a"]) await put(name);
  await putReplica(UUID);
  await expect(search(false)).rejects.toThrow(`CASK_UUID=${UUID}`);
});

test.each([
  ["was stopped", null],
  ["was killed", "nonce"],
])("a node with neighbors may be the one that %s", async (_how, nonce) => {
  await putReplica(UUID);
  await putLease(nonce);
  await expect(search(true)).rejects.toThrow(`CASK_UUID=${UUID}`);
});

test("only a node with neighbors starts beside one that renews its lease", async () => {
  await putReplica(UUID);
  await putLease("nonce");
  const clock = new SkippingClock();
  clock.onSleep = () => putLease("renewed");
  await expect(search(false, clock)).rejects.toThrow(`CASK_UUID=${UUID}`);
  await expect(search(true, clock)).resolves.toBeUndefined();
});
