import { randomBytes } from "node:crypto";
import { keyOfBytes } from "../../../src/core/key.ts";
import { HEADER, PATH } from "../../../src/dht/peer/protocol.ts";
import { ProcessCluster, post, SECRET } from "../../support/processes/processes.ts";

jest.setTimeout(120_000);

let cluster: ProcessCluster;
beforeAll(async () => {
  cluster = await ProcessCluster.start(3, { CASK_REPLICATION: "3", CASK_WRITE_QUORUM: "3" });
});
afterAll(() => cluster.stop());

test("each holder of a large upload has hashed it", async () => {
  const { key } = await post(cluster.node(0), randomBytes(2_000_000));
  const { copies } = await cluster.node(0).json<{ copies: { verified: string | null }[] }>(`/file/${key}/copies/`);
  expect(copies.map(({ verified }) => verified !== null)).toEqual([true, true, true]);
  for (const node of cluster.nodes) expect(await node.copies.verify()).toEqual({ copies: 1, wrong: 0 });
});

test("a receiver refuses damage to the bytes, the length and the key, even if 0.11 tells it not to hash", async () => {
  const bytes = randomBytes(2_000_000);
  const key = keyOfBytes(bytes);
  const headers = { [HEADER.secret]: SECRET, "x-cask-fingerprints": "0".repeat(40), accept: "application/json" };
  const put = async (body: Buffer, as = key) =>
    (
      await fetch(cluster.node(1).url + PATH.localBlob(as), { method: "PUT", headers, body: new Uint8Array(body) })
    ).json();

  const refusal = { error: { code: "KEY_MISMATCH" } };
  expect(await put(Buffer.from(bytes).fill(0, 1_999_990))).toMatchObject(refusal);
  expect(await put(bytes.subarray(0, -1))).toMatchObject(refusal);
  expect(await put(bytes, keyOfBytes(Buffer.from("another")))).toMatchObject(refusal);
  expect(await put(bytes)).toEqual({ key, outcome: "stored" });
});
