import { setTimeout as sleep } from "node:timers/promises";
import { beginUpload, FORM, nodeWithKeys, ruleOf, textsIn } from "../../../support/s3/node-with-keys.ts";

const { boss, newBucket, set, setRules } = nodeWithKeys();
const { s3, http } = boss;
const DAY_SECONDS = 86_400;

/** Whole days until the file expires, or null. */
async function daysLeft(path: string): Promise<number | null> {
  const { status, headers } = await http(`HEAD /files/${path}`);
  expect(status).toBe(200);
  const date = headers["x-cask-expires"];
  return date === undefined ? null : Math.floor((Date.parse(String(date)) - Date.now()) / 1_000 / DAY_SECONDS + 0.0001);
}

const tag = (key: string, value = "1") => `<Tag><Key>${key}</Key><Value>${value}</Value></Tag>`;
const times = (count: number, text: (i: number) => string) => Array.from({ length: count }, (_, i) => text(i)).join("");

describe("a filter", () => {
  test.each([
    "<Prefix>logs/</Prefix><And></And>",
    "<Prefix>logs/</Prefix><And></And><Tag></Tag><ObjectSizeLessThan/>",
    `<And/><Prefix/>${tag("tmp")}`,
    "<And/><ObjectSizeGreaterThan>1</ObjectSizeGreaterThan>",
    "<Prefix/><Tag/><And><Prefix>logs/</Prefix></And>",
  ])("keeps its condition beside empty elements: %s", async (filter) => {
    const bucket = await newBucket();
    expect((await setRules(bucket, ruleOf(filter))).status).toBe(200);
    await s3(`PUT /${bucket}/keep`, "x");
    await s3(`PUT /${bucket}/logs/a`, "xx", { "x-amz-tagging": "tmp=1" });
    expect(await daysLeft(`${bucket}/keep`)).toBeNull();
    expect(await daysLeft(`${bucket}/logs/a`)).toEqual(expect.any(Number));
  });

  test.each([
    ["text beside its elements", "logs/<Prefix/>", "MalformedXML"],
    ["text in And", "<And>logs/<Prefix/></And>", "MalformedXML"],
    ["a condition beside And", `<Prefix>logs/</Prefix><And>${tag("a")}</And>`, "MalformedXML"],
    ["a condition in a tag", "<Tag><Key>a</Key><Prefix>logs/</Prefix></Tag>", "element Prefix"],
    ["11 tags", `<And>${times(11, (i) => tag(`k${i}`))}</And>`, "at most 10 tags"],
    ["a long key", tag("k".repeat(129)), "at most 128"],
    ["a long value", tag("k", "v".repeat(257)), "at most 256"],
    ["a long prefix", `<Prefix>${"é".repeat(513)}</Prefix>`, "at most 1024 bytes"],
  ])("is refused with %s", async (_what, filter, text) => {
    const bucket = await newBucket();
    expect((await setRules(bucket, ruleOf(filter))).body).toContain(text);
    expect((await s3(`GET /${bucket}?lifecycle`)).status).toBe(404);
  });
});

test("a list that is too long is refused with its limit", async () => {
  const bucket = await newBucket();
  const cors = "<CORSRule><AllowedOrigin>*</AllowedOrigin><AllowedMethod>GET</AllowedMethod></CORSRule>";
  const answers = [
    await setRules(
      bucket,
      times(1_001, (i) => ruleOf("", undefined, `${i}`)),
    ),
    await s3(`PUT /${bucket}?cors`, `<CORSConfiguration>${cors.repeat(101)}</CORSConfiguration>`),
    await s3(`POST /${bucket}?delete`, `<Delete>${"<Object><Key>a</Key></Object>".repeat(1_001)}</Delete>`),
  ];
  expect(answers.map(({ body }) => /at most \d+ \w+/.exec(body)?.[0])).toEqual([
    "at most 1000 rules",
    "at most 100 rules",
    "at most 1000 objects",
  ]);
});

describe("rules that are read and written back", () => {
  const read = async (bucket: string) =>
    textsIn(await s3(`GET /${bucket}?lifecycle`), "Rule").map((rule) => `<Rule>${rule}</Rule>`);
  const ttlOf = async (bucket: string) => JSON.parse((await http(`GET /files/${bucket}/`)).body).ttl;

  test.each([
    ["no other rule", ""],
    ["a rule with the same id", ruleOf("<Prefix>a/</Prefix>", undefined, "expiration")],
    ["999 other rules", times(999, (i) => ruleOf("<Prefix>a/</Prefix>", undefined, `${i}`))],
  ])("keep the ttl and the expiry that an object got with its upload, with %s", async (_what, others) => {
    const bucket = await newBucket();
    if (others) await setRules(bucket, others);
    await set(bucket, { ttl: 3_600 });
    await http(`PUT /files/${bucket}/contract`, "x", { "x-cask-expires": `${300 * DAY_SECONDS}` });
    const respelled = (await read(bucket)).join("").replace("<Prefix></Prefix>", "");
    expect((await setRules(bucket, respelled + ruleOf("<Prefix>tmp/</Prefix>"))).status).toBe(200);
    expect((await setRules(bucket, (await read(bucket)).join(""))).status).toBe(200);
    expect(await ttlOf(bucket)).toBe(3_600);
    expect(await daysLeft(`${bucket}/contract`)).toBe(300);
  });

  test("remove the ttl if its rule is missing or disabled", async () => {
    for (const change of [() => ruleOf("<Prefix>a/</Prefix>"), (rule: string) => rule.replace("Enabled", "Disabled")]) {
      const bucket = await newBucket();
      await set(bucket, { ttl: 3_600 });
      await setRules(bucket, change((await read(bucket)).join("")));
      expect(await ttlOf(bucket)).toBeNull();
    }
  });
});

describe("the console", () => {
  test.each(["move", "copy"])("lets a %s out of a rule keep only its own expiry", async (action) => {
    const bucket = await newBucket();
    await setRules(bucket, ruleOf("<Prefix>tmp/</Prefix>"));
    await http(`PUT /files/${bucket}/tmp/plain`, "x");
    await http(`PUT /files/${bucket}/tmp/own`, "x", { "x-cask-expires": `${300 * DAY_SECONDS}` });
    for (const name of ["plain", "own"]) {
      await http(`POST /files/${bucket}/?details=tmp/${name}`, `action=${action}&bucket=${bucket}&name=${name}`, FORM);
    }
    expect(await daysLeft(`${bucket}/plain`)).toBeNull();
    expect(await daysLeft(`${bucket}/own`)).toBe(300);
  });

  test("asks before a ttl deletes objects that a rule would delete later", async () => {
    const bucket = await newBucket();
    await setRules(bucket, ruleOf("<Prefix>logs/</Prefix>"));
    await s3(`PUT /${bucket}/logs/a`, "x");
    await sleep(1_050);
    expect((await http(`POST /files/${bucket}/?settings=expiry`, "ttl=1&ttl_unit=seconds", FORM)).status).toBe(409);
  });
});

test("an incomplete multipart upload names the rule that aborts it", async () => {
  const bucket = await newBucket();
  const abort =
    "<AbortIncompleteMultipartUpload><DaysAfterInitiation>7</DaysAfterInitiation></AbortIncompleteMultipartUpload>";
  await setRules(bucket, ruleOf("<Prefix>a/</Prefix>", abort, "für a"));
  const { id } = await beginUpload(boss, `/${bucket}/a/k`);
  for (const { headers } of [await s3(`POST /${bucket}/a/k?uploads`), await s3(`GET /${bucket}/a/k?uploadId=${id}`)]) {
    const days = (Date.parse(String(headers["x-amz-abort-date"])) - Date.now()) / 1_000 / DAY_SECONDS;
    expect(headers["x-amz-abort-rule-id"]).toBe("f%C3%BCr a");
    expect(days > 6.99 && days <= 8).toBe(true);
  }
  expect((await s3(`POST /${bucket}/b?uploads`)).headers["x-amz-abort-date"]).toBeUndefined();
});

test("the date of a rule may lack its zone", async () => {
  const bucket = await newBucket();
  await setRules(bucket, ruleOf("", "<Expiration><Date>2999-01-01T00:00:00</Date></Expiration>"));
  expect(textsIn(await s3(`GET /${bucket}?lifecycle`), "Date")).toEqual(["2999-01-01T00:00:00.000Z"]);
});
