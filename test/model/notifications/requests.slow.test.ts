import { createHmac } from "node:crypto";
import { Readable } from "node:stream";
import { Cask } from "../../../src/client/cask.ts";
import type { ChangesAnswer } from "../../../src/client/watch.ts";
import { MinioVariables } from "../../../src/config/minio/variables.ts";
import { webhooksIn } from "../../../src/config/minio/webhooks.ts";
import { readWebhooks } from "../../../src/core/webhook.ts";
import { notificationXml, type Received, WebhookReceiver } from "../../support/fakes/webhook-receiver.ts";
import { until } from "../../support/processes/processes.ts";
import { beginUpload, nodeWithKeys, textsIn } from "../../support/s3/node-with-keys.ts";
import { signedHeaders } from "../../support/s3/signed-request.ts";

const hook = new WebhookReceiver();
const settings = { CASK_WEBHOOKS: "" };
beforeAll(async () => {
  await hook.start();
  settings.CASK_WEBHOOKS = `hook=${hook.url} token=a-token secret=whsec_${btoa("a-signing-key")}`;
});
afterAll(() => hook.stop());
const { boss, clientOf, newBucket, newName, setVersioning, started } = nodeWithKeys(settings);

async function withRule(): Promise<string> {
  const bucket = await newBucket();
  expect((await boss.s3(`PUT /${bucket}?notification`, notificationXml("hook"))).status).toBe(200);
  return bucket;
}

async function eventsOf(bucket: string, count: number): Promise<Received[]> {
  const found = () => hook.accepted.filter(({ Key }) => Key.startsWith(`${bucket}/`));
  await until("the events", async () => found().length >= count);
  return found();
}

describe("webhooks", () => {
  test("get a signed record with an encoded object key", async () => {
    const bucket = await withRule();
    await boss.s3(`PUT /${bucket}/a%20b/%28c%29`, "", { "x-amz-meta-room-id": "4" });
    const { headers, text, Records } = (await eventsOf(bucket, 1))[0] as Received;
    const object = { key: "a+b%2F%28c%29", size: 0, userMetadata: { "X-Amz-Meta-Room-Id": "4" } };
    expect(Records).toMatchObject([{ s3: { object } }]);
    const signed = `${headers["webhook-id"]}.${headers["webhook-timestamp"]}.${text}`;
    const signature = createHmac("sha256", "a-signing-key").update(signed).digest("base64");
    expect(headers).toMatchObject({ authorization: "Bearer a-token", "webhook-signature": `v1,${signature}` });
  });

  test("get each kind of change through both APIs, with its access key", async () => {
    const bucket = await withRule();
    await boss.http(`PUT /files/${bucket}/a`, "1");
    await boss.http(`DELETE /files/${bucket}/a`);
    await boss.http(`POST /files/${bucket}/a?undelete`);
    await setVersioning(bucket, "Enabled");
    await boss.s3(`PUT /${bucket}/a`, "", {
      "x-amz-copy-source": `${bucket}/a`,
      "x-amz-metadata-directive": "REPLACE",
    });
    const upload = await beginUpload(boss, `/${bucket}/a`);
    const id = (await upload.complete(await upload.putPart("2"))).headers["x-amz-version-id"];
    await boss.s3(`DELETE /${bucket}/a`);
    await boss.http(`POST /files/${bucket}/a?restore=${id}`);
    await boss.s3(`DELETE /${bucket}/a?versionId=${id}`);
    const records = (await eventsOf(bucket, 8)).flatMap(({ Records }) => Records);
    expect(records.map(({ eventName }) => eventName.split(":")[2]).join()).toBe(
      "Put,Delete,Copy,Copy,CompleteMultipartUpload,DeleteMarkerCreated,Copy,Delete",
    );
    expect(records.map(({ userIdentity }) => userIdentity.principalId)).toEqual(Array(8).fill("boss"));
  });

  test.each([
    ["an unknown target", notificationXml("other"), 400],
    ["an unknown event", notificationXml("hook", ["s3:Nothing"]), 400],
    ["reads alone", notificationXml("hook", ["s3:ObjectAccessed:*"]), 501],
    ["events of tags", notificationXml("hook", ["s3:ObjectCreated:*", "s3:ObjectTagging:*"]), 501],
    ["a topic", notificationXml("hook").replaceAll("Queue", "Topic"), 501],
    ["reads beside uploads", notificationXml("hook", ["s3:ObjectCreated:*", "s3:ObjectAccessed:*"]), 200],
    ["Amazon's form of an ARN", notificationXml("hook").replace("minio:sqs::hook:webhook", "aws:sqs:::hook"), 200],
  ])("a rule with %s gets its answer", async (_what, xml, status) => {
    expect((await boss.s3(`PUT /${await newBucket()}?notification`, xml)).status).toBe(status);
  });

  test("rules are in a backup, and a new bucket does not inherit them", async () => {
    const bucket = await withRule();
    const arns = async () => textsIn(await boss.s3(`GET /${bucket}?notification`), "Queue");
    const saved = (await boss.http("GET /backup/")).body.split("\n").find((line) => line.includes(`"${bucket}"`));
    await boss.s3(`DELETE /${bucket}`);
    await boss.s3(`PUT /${bucket}`);
    expect(await arns()).toEqual([]);
    await boss.http("POST /backup/", `${saved}\n`);
    expect(await arns()).toEqual(["arn:minio:sqs::hook:webhook"]);
  });

  test("a failure is shown without URL or secret, and only an operator skips it", async () => {
    const bucket = await withRule();
    hook.statusOf = ({ Key }) => (Key === `${bucket}/bad` ? 307 : 200);
    await boss.s3(`PUT /${bucket}/bad`);
    await until("the error", async () => (await boss.http("GET /webhooks/")).body.includes("status 307"));
    const pages = await Promise.all(
      ["/status/?notices", "/metrics", "/config/", "/log/"].map((at) => boss.http(`GET ${at}`)),
    );
    const all = pages.map(({ body }) => body).join();
    expect(all).toContain("The webhook hook has a backlog of 1 event");
    expect(all).toContain('cask_events_backlog{target="hook"} 1');
    for (const secret of [hook.url, "a-token", "whsec_"]) expect(all).not.toContain(secret);
    for (const request of [
      { action: "skip", bucket },
      { action: "test", target: "hook" },
    ]) {
      expect((await clientOf(null).http("POST /webhooks/", JSON.stringify(request))).status).toBe(403);
      expect((await boss.http("POST /webhooks/", JSON.stringify(request))).status).toBe(200);
    }
    expect(hook.accepted.at(-1)?.EventName).toBe("s3:TestEvent");
  });
});

describe("the change feed and listeners", () => {
  test("the library resumes at its cursor, or at a time", async () => {
    const bucket = new Cask({ nodes: started().url, token: "secret-of-boss" }).bucket(newName());
    const cursors = [await bucket.cursor()];
    const read = async (cursor: string | Date | undefined) => {
      const events = await Readable.from(
        bucket.watch({ cursor, follow: false, onCursor: (next) => cursors.push(next) }),
      ).toArray();
      return events.map(({ type, name }) => `${type} ${name}`);
    };
    await bucket.put("a", "1");
    expect(await read(cursors.at(-1))).toEqual(["created a"]);
    await bucket.delete("a");
    expect(await read(cursors.at(-1))).toEqual(["deleted a"]);
    expect(await read(new Date(Date.now() - 3_600_000))).toEqual(["created a", "deleted a"]);
    await expect(read(new Date(0))).rejects.toMatchObject({ code: "CURSOR_EXPIRED" });
    await expect(read("nonsense")).rejects.toMatchObject({ code: "BAD_REQUEST" });
  });

  test("only the deletion of a noncurrent version or delete marker is marked", async () => {
    const bucket = await newBucket();
    await setVersioning(bucket, "Enabled");
    const page = async (cursor: string): Promise<ChangesAnswer> =>
      JSON.parse((await boss.http(`GET /files/${bucket}/?events&cursor=${cursor}`)).body);
    const ids = [];
    for (const method of ["PUT", "DELETE", "PUT", "DELETE"])
      ids.push((await boss.s3(`${method} /${bucket}/a`)).headers["x-amz-version-id"]);
    const { cursor } = await page("now");
    for (const i of [0, 3, 1, 2]) await boss.s3(`DELETE /${bucket}/a?versionId=${ids[i]}`);
    const marks = new Map<unknown, unknown>(
      (await page(cursor)).events.map((event) => [event.version_id, event.noncurrent]),
    );
    expect(marks.size).toBe(4);
    expect(ids.map((id) => marks.get(id))).toEqual([true, true, undefined, undefined]);
  });

  // The time limit proves that the removal ends both requests, which `wait` and `ping` would end only after a minute.
  test("a scoped access key sees only its prefix, and nothing after its removal", async () => {
    const bucket = await newBucket();
    const name = newName();
    const secret = `secret-of-${name}`;
    await boss.http(
      "POST /keys/",
      JSON.stringify({ name, buckets: `${bucket}/own/`, right: "read", key_secret: secret }),
    );
    const ask = (query: string) => clientOf(name).http(`GET /files/${bucket}/?events&${query}`);
    const page = async (query: string): Promise<ChangesAnswer> => JSON.parse((await ask(query)).body);
    const { cursor } = await page("cursor=now");
    const { s3Url } = started();
    const path = `/${bucket}?events=s3%3AObjectRemoved%3A%2A&events=s3%3AObjectCreated%3A%2A&ping=60`;
    const response = await fetch(s3Url + path, {
      headers: signedHeaders(s3Url, { method: "GET", path, keepsOrder: true }, { name, secret }),
    });
    const lines = (response.body as ReadableStream).getReader();
    for (const file of ["other", "own%2F..%2Fother", "own/a"]) await boss.http(`PUT /files/${bucket}/${file}`, "1");

    const next = await page(`cursor=${cursor}`);
    expect(next.events).toMatchObject([{ name: "own/a" }]);
    expect(JSON.parse(Buffer.from((await lines.read()).value).toString()).Records[0].s3.object.key).toBe("own/a");
    expect((await ask("prefix=other")).status).toBe(403);
    expect((await clientOf(name).s3(`PUT /${bucket}?notification`, notificationXml("hook"))).status).toBe(403);

    const waiting = ask(`cursor=${next.cursor}&wait=60`);
    await boss.http("POST /keys/remove/", JSON.stringify({ name }));
    expect((await waiting).status).toBe(401);
    await expect(lines.read()).rejects.toThrow();
  }, 60_000);

  test("a publicly listable bucket has no public events", async () => {
    const bucket = await newBucket();
    const Statement = [
      { Effect: "Allow", Principal: "*", Action: "s3:ListBucket", Resource: `arn:aws:s3:::${bucket}` },
    ];
    await boss.s3(`PUT /${bucket}?policy`, JSON.stringify({ Version: "2012-10-17", Statement }));
    const { http, s3 } = clientOf(null);
    const answers = [
      http(`GET /files/${bucket}/`),
      http(`GET /files/${bucket}/?events`),
      s3(`GET /${bucket}?events=s3:ObjectCreated:*`),
    ];
    expect((await Promise.all(answers)).map(({ status }) => status)).toEqual([200, 401, 403]);
  });

  test("the parameter events means nothing for an object", async () => {
    const bucket = await newBucket();
    expect((await boss.s3(`PUT /${bucket}/a?events=1`, "1")).status).toBe(200);
    expect((await boss.s3(`GET /${bucket}/a?events`)).body).toBe("1");
  });
});

describe("settings", () => {
  test("MinIO's variables become webhooks", () => {
    const given = {
      ENABLE: "on",
      ENDPOINT: "http://a/?b,c",
      AUTH_TOKEN: "Basic 1%",
      QUEUE_DIR: "/q",
      ENABLE_B_2: "on",
      ENDPOINT_B_2: "https://b/",
      ENABLE_C: "off",
    };
    const minio = new MinioVariables(
      Object.fromEntries(Object.entries(given).map(([name, value]) => [`MINIO_NOTIFY_WEBHOOK_${name}`, value])),
    );
    expect(readWebhooks(webhooksIn(minio) ?? "")).toEqual([
      { name: "_", url: "http://a/?b,c", token: "Basic 1%" },
      { name: "B_2", url: "https://b/" },
    ]);
    expect(minio.unread()).toEqual([]);
  });

  test.each([
    "http://a/",
    "a=ftp://a/",
    "token=x",
    "a=http://a,a=http://b",
    "a=http://a token=%0A",
    "a=http://a cert=x",
  ])("CASK_WEBHOOKS=%s is refused", (text) => expect(() => readWebhooks(text)).toThrow());
});
