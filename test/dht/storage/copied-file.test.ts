import { readFile, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { StateFile } from "../../../src/dht/storage/fs/state-file.ts";
import { parseVolumeRecord } from "../../../src/dht/storage/fs/volume-record.ts";
import { Steps, systemError } from "../../conformance/steps.ts";
import { stub } from "../../support/fakes/stub.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());

async function stored() {
  const folder = await folders.make();
  const file = new StateFile(folder, "a.json");
  await file.write({ number: 1 });
  return { file, path: join(folder, "a.json") };
}

it.each([
  ["is empty", () => ""],
  ["has lost its second half", (text: string) => text.slice(0, text.length / 2)],
  ["has only zeros", (text: string) => "\0".repeat(text.length)],
])("reads its copy if it %s", async (_, damage) => {
  const { file, path } = await stored();
  await writeFile(path, damage(await readFile(path, "utf8")));
  expect(await file.read()).toEqual({ number: 1 });
  await writeFile(`${path}.copy`, "");
  await expect(file.read()).rejects.toMatchObject({ code: "BAD_ROOT" });
});

it("does not bring back a file that an operator has deleted", async () => {
  const { file, path } = await stored();
  await rm(path);
  expect(await file.read()).toBeNull();
});

it("writes the format that older versions read", async () => {
  const folder = await folders.make();
  await new StateFile(folder, "a.json").write(["x"]);
  expect(await readFile(join(folder, "a.json"), "utf8")).toBe('[\n  "format 1",\n  "x"\n]\n');
});

it.each(["null", "1"])("reads its copy if it has only %s", async (text) => {
  const { file, path } = await stored();
  await writeFile(path, text);
  expect(await file.read()).toEqual({ number: 1 });
  await writeFile(`${path}.copy`, "{");
  await expect(file.read()).rejects.toThrow("is damaged");
});

it("keeps the cause of a failure, and writes one content after the other", async () => {
  const steps = new Steps();
  const cause = systemError("EIO");
  const file = new StateFile("/data", "a", stub(steps.slow({ open: cause, readFile: cause })));
  expect(await steps.of(() => Promise.allSettled([file.write({}), file.write({})]))).toBe("open open");
  expect(steps.result).toMatchObject(Array(2).fill({ reason: { code: "STORAGE_FAILED", cause } }));
  await expect(file.read()).rejects.toMatchObject({ code: "BAD_ROOT", cause });
  steps.answer("readFile", "{");
  await expect(file.read()).rejects.toMatchObject({ cause: { name: "SyntaxError" } });
});

it("says what to do about a volume record that is damaged or too new", () => {
  const parse = (text: string) => () => parseVolumeRecord(text, { name: "a", newestFormat: 1, elsewhere: "another" });
  expect(parse('{"format":2}')).toThrow(/: run that version, or set another$/);
  expect(parse("{")).toThrow(expect.objectContaining({ cause: expect.objectContaining({ name: "SyntaxError" }) }));
});
