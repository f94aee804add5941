import { CaskError } from "../../../../src/core/errors.ts";
import { Exchange, type ExchangeOptions } from "../../../../src/model/metadata/replication/exchange.ts";
import { MetadataStore } from "../../../../src/model/metadata/store/metadata-store.ts";
import type { StartedNode } from "../../../../src/server/node/start-node.ts";
import { SECRET, startNodes, untilFormed } from "../../../support/processes/local-nodes.ts";
import { until } from "../../../support/processes/processes.ts";

type Asking = Pick<Exchange, "all"> & {
  options: ExchangeOptions;
  ask(uuid: string, request: unknown): Promise<unknown>;
};

let nodes: StartedNode[];
/** The node that exchanges no names with the others. */
let cutOff: string | null = null;
const exchanges = new Set<Asking>();

async function send(url: string, method = "GET", body?: string, headers: Record<string, string> = {}) {
  const response = await fetch(url, { method, headers, ...(body !== undefined && { body }) });
  return { status: response.status, text: await response.text(), etag: String(response.headers.get("etag")) };
}
const http = (node: number, path: string) => nodes[node]!.url + path;
const s3 = (node: number, path: string) => nodes[node]!.s3Url + path;

async function without<T>(node: number, work: () => Promise<T>): Promise<T> {
  cutOff = `node${node}`;
  return work().finally(() => {
    cutOff = null;
  });
}

/** Resolves when all nodes have all changes. */
async function settle(): Promise<void> {
  await until("all nodes have met", async () => exchanges.size === 3);
  for (const each of exchanges) await Promise.all(each.all.map((link) => link.fetch.run()));
}

async function beginUpload(path: string) {
  const [, id] = /<UploadId>(\w+)/.exec((await send(s3(0, `${path}?uploads`), "POST")).text) ?? [];
  const upload = `${path}?uploadId=${id}`;
  const { etag } = await send(s3(0, `${upload}&partNumber=1`), "PUT", "new");
  const parts = `<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>${etag}</ETag></Part></CompleteMultipartUpload>`;
  return { upload, complete: () => send(s3(0, upload), "POST", parts), abort: () => send(s3(0, upload), "DELETE") };
}

beforeAll(async () => {
  const prototype = Exchange.prototype as unknown as Asking;
  const { ask } = prototype;
  const refuse = () => Promise.reject(new CaskError("PEER_FAILED", "it is cut off"));
  jest.spyOn(prototype, "ask").mockImplementation(function (this: Asking, uuid, request) {
    exchanges.add(this);
    return ask.call(this, uuid, cutOff === uuid || cutOff === this.options.view().self ? refuse : request);
  });
  nodes = await startNodes(3, { CASK_WRITE_QUORUM: "2", CASK_S3_API_PORT: "0" });
  await untilFormed(nodes);
  for (const node of [0, 1, 2]) await until("it lists", async () => (await send(http(node, "/files/"))).status === 200);
  await send(s3(0, "/docs"), "PUT");
});
beforeEach(settle);
afterAll(() => Promise.all(nodes.map((node) => node.stop())));

describe("a change that failed, and that only one node knows,", () => {
  it("does not delete a blob that was allowed since", async () => {
    const stored = await send(http(1, "/"), "POST", "a blob");
    const path = `/file/${JSON.parse(stored.text).key}/`;
    const remove = (url: string) => send(url, "DELETE", undefined, { "x-cask-cluster-secret": SECRET });
    const answers = await without(0, async () => [await remove(http(0, path)), await remove(http(1, `${path}?lift`))]);
    expect(answers.map(({ status }) => status)).toEqual([503, 200]);
    await settle();
    for (const node of [0, 1, 2]) expect((await send(http(node, path))).text).toBe("a blob");
  });

  it("does not set the ttl of a bucket that was deleted and created since", async () => {
    await send(s3(0, "/again"), "PUT");
    const { write } = MetadataStore.prototype;
    const spy = jest.spyOn(MetadataStore.prototype, "write").mockImplementation(function (
      this: MetadataStore,
      ...call
    ) {
      if (call[0] === "putRecord") cutOff = "node0";
      return write.apply(this, call);
    });
    const failed = await send(http(0, "/files/again/"), "PUT", '{"ttl":60}', { "content-type": "application/json" });
    spy.mockRestore();
    const later = await without(0, async () => [
      await send(s3(1, "/again"), "DELETE"),
      await send(s3(1, "/again"), "PUT"),
    ]);
    expect([failed, ...later].map(({ status }) => status)).toEqual([503, 204, 200]);
    await settle();
    for (const node of [0, 1, 2]) expect(JSON.parse((await send(http(node, "/files/again/"))).text).ttl).toBeNull();
  });

  it("is not reported as done when the abort of an upload is repeated", async () => {
    const { abort } = await beginUpload("/docs/aborted");
    const { write } = MetadataStore.prototype;
    const spy = jest.spyOn(MetadataStore.prototype, "write").mockImplementation(function (
      this: MetadataStore,
      ...call
    ) {
      if (call[0] === "abandon") cutOff = "node0";
      return write.apply(this, call);
    });
    const failed = await abort();
    spy.mockRestore();
    const repeated = await without(0, abort);
    // A node waits only briefly for peers that have just failed, so node0 must hear from them first.
    const own = [...exchanges].find(({ options }) => options.view().self === "node0")!;
    await Promise.all(own.all.map((link) => link.fetch.run()));
    const answers = [failed, repeated, await abort()];
    expect(answers.map(({ status }) => status)).toEqual([503, 503, 204]);
  });
});

describe("a node that has missed a change", () => {
  const TAGS = "<Tagging><TagSet><Tag><Key>k</Key><Value>v</Value></Tag></TagSet></Tagging>";
  const OWN = { "x-amz-copy-source": "/docs/a", "x-amz-metadata-directive": "REPLACE" };

  it.each<[string, string, string | undefined, Record<string, string>, RegExp]>([
    ["PUT", "?acl", "", { "x-amz-acl": "private" }, /^(?!.*AllUsers)/s],
    ["PUT", "?tagging", TAGS, {}, /<Key>k</],
    ["DELETE", "?tagging", undefined, {}, /^(?!.*<Key>)/s],
    ["PUT", "", "", OWN, /^new$/],
  ])("applies %s /docs/a%s to the latest version", async (method, query, body, headers, expected) => {
    const put = (text: string) =>
      send(s3(0, "/docs/a"), "PUT", text, { "x-amz-acl": "public-read", "x-amz-tagging": "a=b" });
    await put("old");
    expect((await without(2, () => put("new"))).status).toBe(200);
    expect((await send(s3(2, `/docs/a${query}`), method, body, headers)).status).toBeLessThan(300);
    await settle();
    expect(await send(s3(0, `/docs/a${query}`))).toMatchObject({ status: 200, text: expect.stringMatching(expected) });
  });

  it("lists all parts of an upload", async () => {
    const { upload } = await beginUpload("/docs/listed");
    await without(2, () => send(s3(0, `${upload}&partNumber=2`), "PUT", "more"));
    expect((await send(s3(2, upload))).text.match(/<Part>/g)).toHaveLength(2);
  });
});

describe("of the completion and the abort of one upload", () => {
  /** Runs `other` just before the next write of one of these kinds. */
  function beforeWrite(kinds: readonly string[], other: () => Promise<{ status: number }>): Promise<number> {
    const { write } = MetadataStore.prototype;
    const { promise, resolve } = Promise.withResolvers<number>();
    const spy = jest.spyOn(MetadataStore.prototype, "write").mockImplementation(async function (
      this: MetadataStore,
      ...call
    ) {
      if (kinds.includes(call[0])) {
        spy.mockRestore();
        resolve((await other()).status);
      }
      return write.apply(this, call);
    });
    return promise;
  }

  it("a later abort deletes nothing", async () => {
    const { complete, abort } = await beginUpload("/docs/raced");
    const completed = beforeWrite(["end", "abandon"], complete);
    expect((await abort()).status).toBe(204);
    expect(await completed).toBe(200);
    expect((await send(s3(0, "/docs/raced"))).text).toBe("new");
  });

  it("a later completion finds no upload", async () => {
    const { complete, abort } = await beginUpload("/docs/lost");
    const aborted = beforeWrite(["publish"], abort);
    expect([(await complete()).text, await aborted]).toEqual([expect.stringContaining("NoSuchUpload"), 204]);
  });
});
