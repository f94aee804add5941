import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { SecretCheck } from "../../../../src/api/access/secret-check.ts";
import { replicaRoutes } from "../../../../src/api/main/nodes/routes.ts";
import { SystemClock } from "../../../../src/core/async/clock.ts";
import { keyOfBytes } from "../../../../src/core/key.ts";
import { MIB } from "../../../../src/core/limits.ts";
import { silentLogger } from "../../../../src/core/log.ts";
import { continuedBody } from "../../../../src/dht/blobs/continued-body.ts";
import { thisMachine } from "../../../../src/dht/node/machine.ts";
import { type BlobBody, type RemotePeer, sourceOfBytes } from "../../../../src/dht/peer/peer.ts";
import { answeringChallenges } from "../../../../src/dht/peer/proof.ts";
import { parseNodeInfo } from "../../../../src/dht/peer/protocol.ts";
import { ForegroundLoad } from "../../../../src/dht/repair/foreground-load.ts";
import { LocalPeer } from "../../../../src/dht/replica/local-peer.ts";
import { readVerified } from "../../../../src/dht/replica/verify.ts";
import { Inventory } from "../../../../src/dht/storage/inventory.ts";
import { HEALTHY_WRITES } from "../../../support/fakes/healthy-writes.ts";
import { listenerOf } from "../../../support/fakes/listener.ts";
import { streamOf, stub } from "../../../support/fakes/stub.ts";
import { IDLE, unwired } from "../../../support/fakes/unwired.ts";
import { type DiskUnderTest, openDisk } from "../../../support/storage/disk-under-test.ts";
import { bytesOf } from "../../../support/storage/store-blob.ts";

const BYTES = bytesOf(32 * MIB);
const KEY = keyOfBytes(BYTES);
const SECRET = "known to all of them";
const services = { clock: new SystemClock(), log: silentLogger() };

let root: string;
let disk: DiskUnderTest;
let server: Server;
let peer: RemotePeer;

/** Starts a node with a replica, and connects `peer` to it. */
async function connect(): Promise<void> {
  root = mkdtempSync(join(tmpdir(), "cask-get-replica-"));
  disk = await openDisk(root);
  const backend = new Inventory({ ...unwired().inventory, inner: disk.backend, known: disk.backend.known });
  const parts = { ...services, backend, writes: { ...HEALTHY_WRITES, reason: null } };
  const localPeer = new LocalPeer({
    ...IDLE.localPeer,
    ...parts,
    uuid: "n",
    isIncomplete: () => false,
    onQuarantined: () => undefined,
  });
  const context = {
    ...parts,
    localPeer,
    foreground: new ForegroundLoad(services.clock),
    cluster: { uuid: "n" },
    secrets: new SecretCheck([SECRET]),
  };
  const app = listenerOf(replicaRoutes(stub({ ...context, readTimeoutMs: 10_000, writeTimeoutMs: 10_000 })), services);
  server = createServer(answeringChallenges(app, () => [SECRET])).listen(0, "127.0.0.1");
  await once(server, "listening");
  const base_url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const info = parseNodeInfo({ uuid: "n", base_url, version: "1" });
  peer = thisMachine.makePeer(info, stub({ ...services, nodeSecret: () => SECRET }));
  await peer.put(KEY, sourceOfBytes(BYTES));
}

afterEach(async () => {
  await peer.close();
  server.closeAllConnections();
  server.close();
  await disk.backend.close();
  rmSync(root, { recursive: true });
});

const get = async () => (await peer.get(KEY)) as BlobBody;

test("a large replica arrives verified, so that the receiver need not hash it", async () => {
  await connect();
  const body = await get();
  expect(body.isVerified).toBe(true);
  expect(await readVerified(body, KEY)).toEqual(BYTES);
});

test("a node that does not ask for frames gets plain bytes", async () => {
  await connect();
  const headers = { "x-cask-cluster-secret": SECRET, accept: "application/json", range: "bytes=5-2000004" };
  const response = await fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}/local/${KEY}/`, { headers });
  expect(response.headers.get("content-range")).toBe(`bytes 5-2000004/${BYTES.length}`);
  expect(Buffer.from(await response.arrayBuffer())).toEqual(BYTES.subarray(5, 2_000_005));
});

describe("if the replica on another node is corrupt, and a third node sends the rest", () => {
  beforeEach(async () => {
    await connect();
    const corrupt = Buffer.from(BYTES);
    corrupt[16 * MIB]! ^= 1;
    writeFileSync(disk.layout.blob(KEY), corrupt);
  });
  const rest = async (from: number) => ({ chunks: streamOf(BYTES.subarray(from)), close: () => undefined });
  const download = async () => readVerified(continuedBody(await get(), 0, rest), KEY);

  test("the download is correct, because the corrupt block was not sent", async () => {
    expect(await download()).toEqual(BYTES);
  });

  test("no byte is sent if the replica has no fingerprints", async () => {
    rmSync(disk.layout.fingerprintsOf(KEY));
    await expect(get()).rejects.toThrow("corrupt");
  });
});
