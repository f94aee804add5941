import { SystemRandom } from "../../../src/core/random.ts";
import type { S3BackendOptions } from "../../../src/dht/storage/s3/s3.ts";
import { until } from "../../support/processes/processes.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";
import { FAKE_S3, objectNames, placeOn, putObject, type S3Server, VERSITYGW } from "../../support/s3/s3-server.ts";
import { openS3, TEST_TIMING } from "../../support/s3/s3-under-test.ts";
import { bytesOf, storeBlob } from "../../support/storage/store-blob.ts";

const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());

/**
 * Two Go Cask nodes on one bucket counted one object as two replicas, and a trim by either deleted
 * it for both.
 */
describe.each([FAKE_S3, VERSITYGW])("the lease of a prefix on $name", (kind) => {
  if (kind.missing !== null) {
    test.skip(`${kind.missing}`, () => undefined);
    return;
  }
  let server: S3Server;
  let prefix: string;
  beforeAll(async () => {
    server = await kind.start();
  });
  afterAll(() => server.stop());
  beforeEach(() => {
    prefix = new SystemRandom().hex(4);
  });

  const open = async (more: Partial<S3BackendOptions> = {}) =>
    openS3(server.url, { prefix, stateDir: more.stateDir ?? (await folders.make()), ...more });

  test("rejects a second node and names the owner", async () => {
    const { backend } = await open();
    await expect(open({ uuid: "node-b" })).rejects.toMatchObject({
      code: "ROOT_IN_USE",
      message: expect.stringMatching(/belongs to node node-a, and this is node node-b: set another CASK_S3_PREFIX/),
    });
    await backend.close();
    await expect(open({ uuid: "node-b" })).rejects.toMatchObject({ code: "ROOT_IN_USE" });
  });

  test("allows two prefixes in one bucket, without access to each other's blobs", async () => {
    const { backend: one } = await open();
    const { backend: other } = await openS3(server.url, {
      prefix: `${prefix}-other`,
      stateDir: await folders.make(),
      uuid: "node-b",
    });
    const { key } = await storeBlob(one, bytesOf(10));
    expect(await other.stat(key)).toBeNull();
    expect(other.store).not.toBe(one.store);
    await Promise.all([one.close(), other.close()]);
  });

  test("rejects a second process of the same node while the first renews its lease", async () => {
    const { backend } = await open();
    await expect(open()).rejects.toMatchObject({
      code: "ROOT_IN_USE",
      message: expect.stringMatching(/another process of node node-a, which renewed its lease \d+ s ago/),
    });
    await backend.close();
    const { backend: after } = await open(); // immediately after a clean stop, even on another machine
    expect(after.store).toBe(backend.store);
    await after.close();
  });

  test("rejects a second process with the same state folder", async () => {
    const stateDir = await folders.make();
    const { backend } = await open({ stateDir });
    await expect(open({ stateDir })).rejects.toMatchObject({ code: "ROOT_IN_USE" });
    await backend.close();
  });

  test("can be taken over after it expired, and the previous owner must exit", async () => {
    const timing = { ...TEST_TIMING, ownerStaleMs: 2_000, ownerRenewMs: 100_000 };
    // it does not renew its lease, as if it were stopped
    const { backend: frozen, lost } = await open({ timing });
    let taken: Awaited<ReturnType<typeof open>> | undefined;
    await until("the claim is stale", async () => {
      taken = await open({ timing });
      return true;
    });
    await expect(storeBlob(frozen, bytesOf(10))).rejects.toMatchObject({ code: "ROOT_IN_USE" });
    expect(lost).toEqual([expect.objectContaining({ code: "ROOT_IN_USE" })]);
    await storeBlob(taken?.backend as never, bytesOf(10));
    await frozen.close();
    // The rejected node did not release the lease. This start has the usual timing, so the lease is not stale for it.
    await expect(open()).rejects.toMatchObject({ code: "ROOT_IN_USE" });
    await taken?.backend.close();
  });

  test("goes to one of two nodes that start at the same time", async () => {
    const results = await Promise.allSettled([open(), open(), open({ uuid: "node-b" })]);
    const opened = results.filter((each) => each.status === "fulfilled");
    expect(opened).toHaveLength(1);
    for (const { value } of opened) await value.backend.close();
  });

  test.each([
    ["a newer format", '{"format":2,"store":"0123456789","uuid":"node-a","nonce":null}', /newer version/],
    ["truncated content", '{"format":1,"sto', /damaged/],
    ["no volume id", '{"format":1,"uuid":"node-a","nonce":null}', /damaged/],
    ["a list", "[]", /damaged/],
  ])("is rejected and not changed if its object has %s", async (_name, text, message) => {
    await putObject(server.client, `${prefix}/cask.json`, Buffer.from(text));
    await expect(open()).rejects.toMatchObject({ code: "BAD_ROOT", message: expect.stringMatching(message) });
    expect(await objectNames(server.client, `${prefix}/`)).toEqual([`${prefix}/cask.json`]);
  });

  test("is rejected if the bucket does not exist, with its name and what to check", async () => {
    const place = placeOn(server.url, prefix, { bucket: "no-such-bucket" });
    await expect(open({ place })).rejects.toMatchObject({
      code: "BAD_ROOT",
      message: expect.stringMatching(/bucket no-such-bucket .*NoSuchBucket.*CASK_S3_BUCKET/),
    });
  });
});

(VERSITYGW.missing === null ? test : test.skip)("wrong access keys are rejected without being shown", async () => {
  const server = await VERSITYGW.start();
  try {
    const place = placeOn(server.url, "n", {
      credentials: { accessKeyId: "access-key", secretAccessKey: "hunter33-hunter33" },
    });
    const failed = await openS3(server.url, { prefix: "n", stateDir: await folders.make(), place }).catch(
      (error: Error) => error,
    );
    expect(failed).toMatchObject({ code: "BAD_ROOT" });
    const all = JSON.stringify([failed, (failed as Error).message, ((failed as Error).cause as Error)?.message]);
    expect(all).not.toMatch(/hunter33|access-key/);
  } finally {
    await server.stop();
  }
});
