import { spawnSync } from "node:child_process";
import { hash } from "node:crypto";
import { checkBackup } from "../../../src/cli/backup/check.ts";
import { contentPath } from "../../../src/cli/backup/contents.ts";
import { openTarget } from "../../../src/cli/backup/targets/open-target.ts";
import { forEachOf } from "../../../src/core/async/concurrently.ts";
import { keyOfBytes } from "../../../src/core/key.ts";
import { MIB } from "../../../src/core/limits.ts";
import { SystemRandom } from "../../../src/core/random.ts";
import { S3_TIMING } from "../../../src/dht/storage/s3/client.ts";
import { S3Layout } from "../../../src/dht/storage/s3/layout.ts";
import { backendConformance } from "../../conformance/backend.ts";
import { listOf } from "../../conformance/steps.ts";
import { Calendar, DAY_MS, Site } from "../../support/backup/site.ts";
import { fetchFile, type NodeProcess, ProcessCluster, post, until } from "../../support/processes/processes.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";
import {
  type OtherServer,
  startCeph,
  startGarage,
  startMinio,
  startSeaweedFs,
  startVersitygw,
} from "../../support/s3/other-servers.ts";
import { BUCKET as Bucket, placeOn, s3Settings } from "../../support/s3/s3-server.ts";
import { openS3 } from "../../support/s3/s3-under-test.ts";
import { bytesOf, storeBlob } from "../../support/storage/store-blob.ts";

jest.setTimeout(400_000);

/** `obeysConditions` is what the table of S3 servers in the manual says. */
const SERVERS = [
  { name: "Ceph", program: "radosgw", start: startCeph, obeysConditions: true },
  { name: "Garage", program: "garage", start: startGarage, obeysConditions: false },
  { name: "MinIO", program: "minio", start: startMinio, obeysConditions: true },
  { name: "SeaweedFS", program: "weed", start: startSeaweedFs, obeysConditions: true },
  { name: "versitygw", program: "versitygw", start: startVersitygw, obeysConditions: true },
];

const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());

const newPrefix = () => `node-${new SystemRandom().hex(4)}`;

describe.each(SERVERS)("$name", ({ name, program, start, obeysConditions }) => {
  if (spawnSync(program, ["--version"]).error) {
    test.skip(`is skipped, because ${program} is not installed`, () => undefined);
    return;
  }
  let server: OtherServer;
  beforeAll(async () => {
    server = await start(await folders.make());
    await server.s3.createBucket({ Bucket });
  });
  afterAll(() => server?.stop());

  async function openBackend(prefix: string) {
    const credentials = { accessKeyId: server.key.name, secretAccessKey: server.key.secret };
    const place = placeOn(server.url, prefix, { credentials, region: server.region });
    return openS3(server.url, { prefix, place, stateDir: await folders.make(), timing: S3_TIMING });
  }

  async function leaseOf(prefix: string) {
    const { Body } = await server.s3.getObject({ Bucket, Key: `${prefix}/cask.json` });
    return JSON.parse((await Body?.transformToString()) ?? "");
  }

  backendConformance(`s3 on ${name}`, async () => {
    const prefix = newPrefix();
    const { backend } = await openBackend(prefix);
    const layout = new S3Layout(prefix);
    return {
      backend,
      damage: async (key, Body) => void (await server.s3.putObject({ Bucket, Key: layout.blob(key), Body })),
    };
  });

  test("lists more than one page of replicas, beside a prefix that begins alike", async () => {
    const prefix = newPrefix();
    const { backend } = await openBackend(prefix);
    const { backend: neighbor } = await openBackend(`${prefix}-2`);
    const blobs = Array.from({ length: 1_100 }, (_, index) => Buffer.from(`blob ${index}`));
    await forEachOf(blobs, 6, async (bytes) => void (await storeBlob(backend, bytes)));
    await storeBlob(neighbor, bytesOf(10));
    const keys = blobs.map((bytes) => keyOfBytes(bytes)).sort();
    expect(await listOf(backend.keys())).toEqual(keys);
    expect(await listOf(backend.keys(keys[50], keys[1_090]))).toEqual(keys.slice(50, 1_090));
    await Promise.all([backend.close(), neighbor.close()]);
  });

  test("leaves a prefix to one of the processes that take it at the same moment", async () => {
    const prefix = newPrefix();
    await (await openBackend(prefix)).backend.close();
    const starts = await Promise.allSettled(Array.from({ length: 4 }, () => openBackend(prefix)));
    const started = starts.flatMap((each) => (each.status === "fulfilled" ? [each.value] : []));
    const { nonce } = await leaseOf(prefix);
    for (const { backend } of started) await backend.probe().catch(() => undefined);
    expect(started.filter(({ lost }) => lost.length === 0)).toHaveLength(1);
    expect((await leaseOf(prefix)).nonce).toBe(nonce);
    expect(started.flatMap(({ notices }) => notices)).toEqual([]);
    for (const { backend } of started) await backend.close();
  });

  test(`${obeysConditions ? "refuses" : "ignores"} a condition that does not hold`, async () => {
    const object = { Bucket, Key: newPrefix(), Body: "text" };
    await server.s3.putObject(object);
    const conditions = [{ IfMatch: "0".repeat(32) }, { IfNoneMatch: "*" }];
    const writes = await Promise.allSettled(conditions.map((each) => server.s3.putObject({ ...object, ...each })));
    expect(writes.map(({ status }) => status)).toEqual(Array(2).fill(obeysConditions ? "rejected" : "fulfilled"));
  });

  test("carries a node through a stop, a kill, a second process and the loss of its lease", async () => {
    const prefix = newPrefix();
    const settings = {
      ...s3Settings(server.url),
      CASK_S3_ACCESS_KEY: server.key.name,
      CASK_S3_SECRET_KEY: server.key.secret,
      CASK_S3_REGION: server.region,
      CASK_S3_PREFIX: prefix,
    };
    const [own, other] = await Promise.all([ProcessCluster.prepare(1), ProcessCluster.prepare(1)]);
    const node = own.node(0);
    const twin = other.node(0);
    const startOn = (each: NodeProcess) => each.start({ ...settings, CASK_STATE_DIR: each.root });
    const blobs = [bytesOf(0), bytesOf(1_000), bytesOf(20 * MIB)];
    const expectBlobsAt = async (each: NodeProcess) => {
      for (const bytes of blobs) expect((await fetchFile(each, keyOfBytes(bytes))).bytes.equals(bytes)).toBe(true);
    };
    try {
      startOn(node);
      await own.untilMet();
      for (const bytes of blobs) expect(await post(node, bytes)).toMatchObject({ success: true });

      startOn(twin);
      expect(await twin.ended()).not.toBe(0);
      expect(twin.output).toContain("is in use by another process");

      await node.kill();
      startOn(node);
      await own.untilMet();
      await expectBlobsAt(node);

      expect(await node.stop()).toBe(0);
      startOn(twin);
      await other.untilMet();
      await expectBlobsAt(twin);
      const taken = await leaseOf(prefix);
      await until("the lease is renewed", async () => (await leaseOf(prefix)).renewed !== taken.renewed);

      const successor = { ...taken, nonce: "0123456789abcdef" };
      await server.s3.putObject({ Bucket, Key: `${prefix}/cask.json`, Body: JSON.stringify(successor) });
      expect(await twin.ended()).not.toBe(0);
      expect(twin.output).toContain("was taken by");
      expect(await leaseOf(prefix)).toEqual(successor);
    } finally {
      await Promise.all([own.stop(), other.stop()]);
    }
  });

  test.each([undefined, "a long password for tests"])(
    "keeps a backup with the password %s, which is pruned and restored",
    async (password) => {
      const environment = process.env;
      process.env = { ...environment, AWS_ACCESS_KEY_ID: server.key.name, AWS_SECRET_ACCESS_KEY: server.key.secret };
      const place = { endpoint: server.url, region: server.region, password };
      const target = openTarget(`s3://${Bucket}/${newPrefix()}`, place);
      const calendar = new Calendar();
      const site = await new Site(target, calendar).renew();
      try {
        // More contents than one page of a listing has, and one that is sent in parts.
        const names = Array.from({ length: password ? 20 : 1_100 }, (_, index) => `docs/kept ${index}+ä`);
        await forEachOf(names, 6, (each) => site.put(each));
        await site.put("docs/large", "0123456789".repeat(MIB));
        const snapshots: string[] = [];
        for (let round = 0; round < 4; round++) {
          await site.put("docs/changing", `text ${round}`);
          snapshots.push((await site.backUp("1d")).snapshot);
          calendar.nowMs += 10 * DAY_MS;
        }
        const isKept = (text: string) => target.exists(contentPath(hash("sha256", text)));
        expect({ oldest: await isKept("text 0"), newest: await isKept("text 3") }).toEqual({
          oldest: false,
          newest: true,
        });
        expect(await listOf(target.list("snapshots/"))).toEqual(
          snapshots.slice(-2).map((snapshot) => expect.stringContaining(snapshot)),
        );
        const onProblem = jest.fn();
        await checkBackup({ target, bytesPerSecond: 1e12, deletesDamaged: false, onProblem });
        expect(onProblem).not.toHaveBeenCalled();

        const files = await site.files();
        await site.renew();
        expect(await site.restore()).toMatchObject({ restored: names.length + 2, problems: 0 });
        expect(await site.files()).toEqual(files);
      } finally {
        process.env = environment;
        await site.stop();
      }
    },
  );
});
