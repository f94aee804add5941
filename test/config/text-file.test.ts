import { writeFileSync } from "node:fs";
import { join } from "node:path";
import * as fc from "fast-check";
import { encodingWarning, readSecretFile } from "../../src/config/text-file.ts";
import { TemporaryFolders } from "../support/processes/temporary-folder.ts";

const folders = new TemporaryFolders();
let file: string;
beforeAll(async () => {
  file = join(await folders.make(), "password");
});
afterAll(() => folders.removeAll());

function read(bytes: Uint8Array): string {
  writeFileSync(file, bytes);
  return readSecretFile(file);
}

/** The passwords of the backups of release 0.10.0 were read in this way. */
function asStored(bytes: Uint8Array): string {
  const [first, second] = bytes;
  let encoding = "utf-8";
  if ((first === 0xff && second === 0xfe) || second === 0) encoding = "utf-16le";
  else if ((first === 0xfe && second === 0xff) || first === 0) encoding = "utf-16be";
  return new TextDecoder(encoding).decode(bytes).replace(/\r\n?/g, "\n");
}

test("a file of any bytes gives the password with which existing backups are encrypted", async () => {
  const beginning = fc.constantFrom([], [0], [65, 0], [0xff, 0xfe], [0xfe, 0xff], [0xef, 0xbb, 0xbf]);
  const byte = fc.oneof(fc.nat(255), fc.constantFrom(0, 10, 13, 0xd8, 0xdc, 0xef, 0xbb, 0xbf, 0xfe, 0xff));
  const files = fc.tuple(beginning, fc.array(byte, { maxLength: 40 })).map((parts) => Uint8Array.from(parts.flat()));
  await fc.assert(
    fc.property(files, (bytes) => read(bytes) === asStored(bytes)),
    { seed: 1, numRuns: 3_000 },
  );
});

test("a password in Windows-1252 keeps its value, and gets a warning that does not show it", () => {
  const password = read(Buffer.from("grüne Wiese", "latin1"));
  expect(password).toBe("gr\ufffdne Wiese");
  expect(encodingWarning("the password", password)).toContain("save it as UTF-8");
  expect(encodingWarning("the password", password)).not.toContain("Wiese");
  expect(encodingWarning("the password", "grüne Wiese")).toBeNull();
});
