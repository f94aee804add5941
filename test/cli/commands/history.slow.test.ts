import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { Terminal } from "../../../src/cli/commands/terminal.ts";
import { localTime, timeIn } from "../../../src/cli/commands/times.ts";
import { Cask } from "../../../src/client/cask-on-node.ts";
import { HEADER } from "../../../src/dht/peer/protocol.ts";
import { type StartedNode, startNode } from "../../../src/server/node/start-node.ts";
import { printedBy } from "../../support/processes/printed.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const SECRET = "a secret for this test";
const folders = new TemporaryFolders();
let node: StartedNode;
beforeAll(async () => {
  node = await startNode({
    CASK_MAX_UPLOAD_SIZE: "100000",
    CASK_CLUSTER_SECRET: SECRET,
    CASK_S3_API_PORT: "0",
  });
});
afterAll(() => Promise.all([node.stop(), folders.removeAll()]));
afterEach(() => jest.restoreAllMocks());

const cask = (line: string) => printedBy(node.url, line);

async function moment(): Promise<Date> {
  await sleep(20);
  return sleep(20, new Date());
}

/** A bucket whose folder `a/` was damaged after `then`. */
async function damaged(name: string) {
  const bucket = new Cask(node.url).bucket(name);
  for (const file of ["a/replaced", "a/deleted", "a/same", "b"]) await bucket.put(file, `good ${file}`);
  const then = await moment();
  for (const file of ["a/replaced", "a/added", "b"]) await bucket.put(file, "junk");
  await bucket.delete("a/deleted");
  const contents = async () => {
    const found: Record<string, string | undefined> = {};
    for await (const { name } of bucket.list()) found[name] = await (await bucket.get(name))?.text();
    return found;
  };
  return { bucket, then, at: then.toISOString(), contents };
}

test("lists and fetches files as they were", async () => {
  const { at } = await damaged("seen");
  const root = await folders.make();
  expect((await cask(`ls seen/a/ --at ${at}`)).slice(1).map((line) => line.split(" ").at(-1))).toEqual([
    "a/deleted",
    "a/replaced",
    "a/same",
  ]);
  await cask(`get seen/a/ ${root} --at ${at}`);
  expect(readFileSync(`${root}/a/deleted`, "utf8")).toBe("good a/deleted");
  const versions = await cask("versions seen/b");
  expect(versions).toEqual([
    expect.stringMatching(/4 bytes .* current {2}b$/),
    expect.stringMatching(/6 bytes .* ended +b$/),
  ]);
  await cask(`get seen/b ${root}/b --version-id ${/[0-9a-f]{32}/.exec(versions[1] as string)}`);
  expect(readFileSync(`${root}/b`, "utf8")).toBe("good b");
  await expect(cask(`get seen/a/added ${root} --at ${at}`)).rejects.toMatchObject({ code: "NOT_FOUND" });
  const listed = await (await fetch(`${node.url}/files/seen/?deleted`)).json();
  expect(listed).toMatchObject({ files: [{ name: "a/deleted" }], replaced: [{ name: "a/replaced" }, { name: "b" }] });
});

test("rolls a folder back after a question, a second time without effect, and undoes that", async () => {
  const { at, contents } = await damaged("rolled");
  const junk = await contents();
  expect((await cask(`rollback rolled/a/ --to ${at} --dry-run`)).slice(1)).toEqual([
    "delete      rolled/a/added",
    "replace     rolled/a/replaced",
    "bring back  rolled/a/deleted",
    "would bring back 1 object, replace 1 object and delete 1 object",
  ]);
  await expect(cask(`rollback rolled/a/ --to ${at}`)).rejects.toThrow("--yes");
  expect(await contents()).toEqual(junk);
  const advice = (await cask(`rollback rolled/a/ --to ${at} --yes`)).find((line) => line.startsWith("to undo"));
  expect(await contents()).toEqual({
    "a/deleted": "good a/deleted",
    "a/replaced": "good a/replaced",
    "a/same": "good a/same",
    b: "junk",
  });
  expect((await cask(`rollback rolled/a/ --to ${at} --yes`)).at(-1)).toBe("nothing to do");
  await cask(`rollback rolled/a/ --to ${advice?.split(" ").at(-1)} --yes`);
  expect(await contents()).toEqual(junk);
});

test("names each object that was made public since, and exits with 1 until it is private", async () => {
  const bucket = new Cask(node.url).bucket("exposed");
  const setAcl = async (name: string, acl: string) => {
    const answer = await fetch(`${node.s3Url}/exposed/${name}?acl`, { method: "PUT", headers: { "x-amz-acl": acl } });
    expect(answer.status).toBe(200);
  };
  for (const name of ["logo", "salaries", "salaries-old"]) await bucket.put(name, name);
  await setAcl("logo", "public-read");
  const at = (await moment()).toISOString();
  for (const name of ["salaries", "salaries-old"]) await setAcl(name, "public-read");
  const named = (name: string) => expect.stringContaining(`the ACL of exposed/${name}: it was made public`);
  const rollBack = async (place: string) => (await cask(`rollback ${place} --to ${at} --yes`)).slice(1);
  expect(await rollBack("exposed/salaries")).toEqual([named("salaries"), "exit 1"]);

  await bucket.delete("salaries-old");
  const expected = [named("salaries"), named("salaries-old"), "exit 1"];
  expect(await rollBack("exposed/")).toEqual(expect.arrayContaining(expected));
  expect(await rollBack("exposed/")).toEqual(expected);

  for (const name of ["salaries", "salaries-old"]) await setAcl(name, "private");
  expect(await rollBack("exposed/")).toEqual(["nothing to do"]);
});

test("does not call a mistyped place unchanged", async () => {
  await expect(cask("rollback mistyped/ --to 2020-01-01")).rejects.toMatchObject({ code: "NOT_FOUND" });
});

test("leaves a file that was changed while the question waited", async () => {
  const { bucket, at, contents } = await damaged("asked");
  jest.spyOn(Terminal.prototype, "confirm").mockImplementation(async () => {
    for (const file of ["a/replaced", "a/added", "a/deleted"]) await bucket.put(file, "newer");
    return true;
  });
  expect(
    (await cask(`rollback asked/a/ --to ${at}`)).filter((line) => line.endsWith("changed meanwhile")),
  ).toHaveLength(3);
  expect(await contents()).toMatchObject({ "a/replaced": "newer", "a/added": "newer", "a/deleted": "newer" });
});

test("the library rolls back a file that is larger than one upload", async () => {
  const bucket = new Cask(node.url).bucket("large");
  const bytes = Buffer.alloc(250_000, "abc");
  await bucket.put("file", bytes);
  const then = await moment();
  await bucket.put("file", "junk");
  expect([await bucket.rollback(then), await bucket.rollback(then)]).toEqual(
    [1, 0].map((undone) => ({ undone, tooOld: [], changedAgain: [] })),
  );
  expect(Buffer.from(await ((await bucket.get("file")) as Response).arrayBuffer())).toEqual(bytes);
});

test("deletes no file whose past is forgotten, and names it", async () => {
  const { bucket, then, at } = await damaged("purged");
  const purged = await fetch(`${node.url}/files/?deleted`, { method: "DELETE", headers: { [HEADER.secret]: SECRET } });
  expect(purged.status).toBe(200);
  while ((await bucket.get("b", { at: then })) !== null) await sleep(20);
  const lines = await cask(`rollback purged/b --to ${at} --yes`);
  expect(lines).toEqual(expect.arrayContaining([expect.stringMatching(/^left out purged.b: .* too old/), "exit 1"]));
  expect(await (await bucket.get("b"))?.text()).toBe("junk");
});

test("reads times, and prints them with their zone", () => {
  const nowMs = Date.UTC(2026, 11, 26);
  const ago = ["2 hours ago", "90m ago", "1 day ago", "30s ago"].map(
    (text) => (nowMs - timeIn(text, nowMs).getTime()) / 60_000,
  );
  expect(ago).toEqual([120, 90, 1_440, 0.5]);
  expect([timeIn("2026-12-24T09:00", nowMs), timeIn("2026-12-24", nowMs)]).toEqual([
    new Date(2026, 11, 24, 9),
    new Date(2026, 11, 24),
  ]);
  expect(timeIn(localTime(new Date(nowMs - 1)), nowMs).getTime()).toBe(nowMs - 1);
  for (const text of [
    "2 months ago",
    "12/11/2026",
    "25:00",
    "invalid date",
    "Tue, 31 Feb 2026 09:00:00 GMT",
    "2026-02-31",
    "2027-01-01",
    "12",
  ])
    expect(() => timeIn(text, nowMs)).toThrow();
});

const EVENING_MS = new Date(2026, 11, 28, 20).getTime();

test.each([
  ["now", EVENING_MS],
  ["Yesterday", EVENING_MS - 86_400_000],
  ["2 Hours Ago", EVENING_MS - 7_200_000],
  ["14:30", new Date(2026, 11, 28, 14, 30).getTime()],
  ["2026/12/26", new Date(2026, 11, 26).getTime()],
  ["2026-12-26t20:00z", Date.UTC(2026, 11, 26, 20)],
  ["Sat, 26 Dec 2026 20:00:00 GMT", Date.UTC(2026, 11, 26, 20)],
])("reads the time %s", (text, ms) => {
  expect(timeIn(text, EVENING_MS).getTime()).toBe(ms);
});
