import { type Key, keyOfBytes } from "../../../src/core/key.ts";
import { FakeGoNode } from "../../support/fakes/fake-go-node.ts";
import { MemberlistPeer, whyNoMemberlist } from "../../support/gossip/memberlist-peer.ts";
import { fetchFile, type NodeProcess, ProcessCluster, post, SECRET, until } from "../../support/processes/processes.ts";
import { bytesOf } from "../../support/storage/store-blob.ts";

const reason = whyNoMemberlist();
if (reason) console.log(`go-nodes.test: skipped, ${reason}`);
const withGo = reason ? describe.skip : describe;

/**
 * A cask node beside a process that uses Go's memberlist and responds over HTTP like a Go Cask
 * node.
 */
withGo("beside a Go Cask node", () => {
  let cluster: ProcessCluster;
  let ours: NodeProcess;
  let gossip: MemberlistPeer;
  let go: FakeGoNode;

  beforeAll(async () => {
    go = await FakeGoNode.start(SECRET);
    cluster = await ProcessCluster.prepare(1, {
      CASK_GOSSIP_ENCRYPTION: "false",
      CASK_VNODES: "16",
      CASK_CLUSTER_SECRET: SECRET,
      CASK_REPLICATION: "2",
      CASK_MAX_REPLICATION: "2",
      CASK_TRIM_GRACE: "0",
      CASK_SCRUB_RATE: "1GB",
    });
    ours = cluster.node(0);
    const meta = JSON.stringify({ uuid: "go-1", base_url: go.url, writeable: true, secret: SECRET, neighbors: null });
    gossip = await MemberlistPeer.start({ name: "go-1", profile: "local", meta });
    ours.start({ CASK_NEIGHBORS: gossip.address as string });
    await until("the Go node has joined", async () =>
      (await ours.status()).members.some(({ state }) => state === "alive"),
    );
  });
  afterAll(async () => {
    await gossip.kill();
    await cluster.stop();
    await go.stop();
  });

  test.each([0, 20, 100_000, 3_000_000])(
    "an upload of %i bytes has a replica on each node, and the Go node receives the plain secret",
    async (sizeBytes) => {
      const bytes = bytesOf(sizeBytes, 8);
      const { key, ...stored } = await post(ours, bytes);
      expect(stored).toMatchObject({ status: 200, success: true, copies: 2 });
      expect(go.blobs.get(key)?.equals(bytes)).toBe(true);
      expect(go.requests.at(-1)?.headers["x-cask-cluster-secret"]).toBe(SECRET);
    },
  );

  test.each([1_000, 50_000, 2_000_000])("a blob of %i bytes that only the Go node has is served", async (sizeBytes) => {
    const bytes = bytesOf(sizeBytes, 9);
    const key = keyOfBytes(bytes);
    go.blobs.set(key, bytes);
    const head = await fetch(`${ours.url}/file/${key}/`, { method: "HEAD" });
    expect(head.status).toBe(200);
    expect(head.headers.get("content-length")).toEqual(String(sizeBytes));
    const part = await fetch(`${ours.url}/file/${key}/`, { headers: { range: "bytes=10-19" } });
    expect(Buffer.from(await part.arrayBuffer()).equals(bytes.subarray(10, 20))).toBe(true);
    expect((await fetchFile(ours, key)).bytes.equals(bytes)).toBe(true);
  });

  test("an absent blob is answered with 404, and with 503 while the Go node does not respond", async () => {
    const absent = keyOfBytes(Buffer.from("never sent"));
    expect((await fetchFile(ours, absent)).status).toBe(404);
    go.override = (_req, res) => void res.writeHead(500).end();
    expect((await fetchFile(ours, absent)).status).toBe(503);
    go.override = undefined;
  });

  test("a replica that the Go node lost is detected by the scrub and sent again, and none is trimmed because of a Go node", async () => {
    const { key } = await post(ours, Buffer.from("lost by the Go node"));
    go.blobs.delete(key);
    await until("the Go node has the replica again", async () => go.blobs.has(key), 30_000);
    const [copy] = await ours
      .json<{ copies: { state: string }[] }>(`/file/${key as Key}/copies/`)
      .then(({ copies }) => copies);
    expect(copy?.state).toBe("present");
    const { trim } = (
      await ours.json<{ repair: { trim: { deleted: number; blockedBecause: string | null } } }>("/status/")
    ).repair;
    expect(trim).toMatchObject({ deleted: 0, blockedBecause: null });
  });

  test("a drain is refused, because a Go node cannot vouch for its replicas", async () => {
    const drain = await fetch(`${ours.url}/drain/`, { method: "POST", body: new URLSearchParams({ secret: SECRET }) });
    expect(drain.status).toBe(400);
    expect(await drain.text()).toEqual(expect.stringContaining("Go Cask node"));
  });
});
