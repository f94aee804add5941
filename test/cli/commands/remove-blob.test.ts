import { Readable } from "node:stream";
import { keyOfBytes } from "../../../src/core/key.ts";
import { printedBy } from "../../support/processes/printed.ts";
import { nodeWithKeys } from "../../support/s3/node-with-keys.ts";

const { boss, started } = nodeWithKeys();
const cask = (line: string) => printedBy(started().url, line, { CASK_TOKEN: "secret-of-boss" });
afterEach(() => jest.restoreAllMocks());

async function store(content: string) {
  await boss.http("POST /", content);
  const key = keyOfBytes(Buffer.from(content));
  return { key, status: async () => (await boss.http(`GET /file/${key}/`)).status };
}

/** Returns what is written to the standard error. */
function type(answer: string, { hasInput = true, hasOutput = true } = {}): jest.Mock {
  const write = jest.fn();
  const input = Object.assign(Readable.from([answer]), { isTTY: hasInput });
  jest.spyOn(process, "stdin", "get").mockReturnValue(input as never);
  jest.spyOn(process, "stderr", "get").mockReturnValue({ isTTY: hasOutput, write } as never);
  return write;
}

test("asks a person, and bans the blob only after a yes", async () => {
  const { key, status } = await store("asked");
  for (const answer of ["", "\n", "no\n"]) {
    const written = type(answer);
    await expect(cask(`rm ${key}`)).rejects.toThrow(`${key} was not deleted`);
    expect(written).toHaveBeenCalledWith(expect.stringContaining(`Delete ${key} permanently, and refuse all uploads`));
    expect(await status()).toBe(200);
  }
  type("y\n");
  expect((await cask(`rm ${key}`))[0]).toBe(`permanently deleted ${key}`);
  expect(await status()).toBe(410);
});

test.each([
  { name: "with --yes", flags: " --yes", terminal: {} },
  { name: "without a terminal", flags: "", terminal: { hasInput: false, hasOutput: false } },
  { name: "with a pipe as its input", flags: "", terminal: { hasInput: false } },
  { name: "with a captured output", flags: "", terminal: { hasOutput: false } },
])("does not ask $name", async ({ name, flags, terminal }) => {
  const { key, status } = await store(name);
  const written = type("no\n", terminal);
  await cask(`rm ${key}${flags}`);
  expect(written).not.toHaveBeenCalled();
  expect(await status()).toBe(410);
});
