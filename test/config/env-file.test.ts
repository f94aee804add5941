import { readdirSync, readFileSync } from "node:fs";
import { readEnvFile } from "../../src/config/env-file.ts";

test.each([
  ["CASK_UUID=a # note", "a"],
  ["CASK_UUID=abc#def", "abc"],
  ['CASK_UUID="a" # note', "a"],
  ["CASK_UUID=$HOME", "$HOME"],
  ["CASK_UUID=a\\b", "a\\b"],
  ["export CASK_UUID=a", "a"],
])("warns about %s, which Docker or systemd read differently", (line, value) => {
  const { env, warnings } = readEnvFile(`# settings\n${line}\n`);
  expect(env).toEqual({ CASK_UUID: value });
  expect(warnings).toEqual([expect.stringMatching(/^line 2: .*CASK_UUID/)]);
});

test.each([
  "CASK_UUID=a",
  "CASK_UUID=a b",
  "CASK_UUID='a#b $c'",
  'CASK_UUID="a # b"',
  "OTHER=a # note",
  "# CASK_UUID=$a",
])("accepts %s", (line) => {
  expect(readEnvFile(line).warnings).toEqual([]);
});

test("shows what Docker and systemd read, which keep a comment after a value", () => {
  const { verbatim } = readEnvFile("CASK_UUID=a\nCASK_REPLICATION=1 # one copy\n");
  expect(verbatim).toEqual({ CASK_UUID: "a", CASK_REPLICATION: "1 # one copy" });
});

test("accepts the files of this repository", () => {
  for (const name of readdirSync("env")) {
    expect([name, readEnvFile(readFileSync(`env/${name}`, "utf8")).warnings]).toEqual([name, []]);
  }
});

const KEYS = "boss:secret-of-boss:admin";
const LINE = `CASK_ACCESS_KEYS=${KEYS}`;

test.each([
  ["a byte order mark", `\uFEFF${LINE}`, false],
  ["UTF-16", Buffer.from(`\uFEFF${LINE}\r\n`, "utf16le"), false],
  ["UTF-16 without a byte order mark", Buffer.from(LINE, "utf16le"), false],
  ["UTF-16 with the high byte first", Buffer.from(`\uFEFF${LINE}`, "utf16le").swap16(), false],
  ["a no-break space", `\u00A0${LINE}\u00A0`, false],
  ["a space without width", `\u200BCASK_ACCESS_KEYS\u200B=${KEYS}`, false],
  ["lower case", `cask_access_keys=${KEYS}`, true],
  ["spaces and a tab", `\t CASK_ACCESS_KEYS = ${KEYS} `, true],
  ["line ends of old Macs", `# keys\r${LINE}\r`, true],
  ["an empty value with a space before it", `OTHER= \n${LINE}`, true],
  ["a comment as systemd has them", `; keys\n${LINE}`, true],
])("reads a line with %s", (_what, content, isSeenBySystemd) => {
  const { env, verbatim, warnings } = readEnvFile(content);
  expect(env["CASK_ACCESS_KEYS"]).toEqual(KEYS);
  expect(verbatim["CASK_ACCESS_KEYS"]).toEqual(isSeenBySystemd ? KEYS : undefined);
  expect(warnings).toEqual(isSeenBySystemd ? [] : [expect.stringContaining("line 1: systemd would ignore")]);
});

test("reads a value in quotes that has several lines", () => {
  const { env } = readEnvFile(`CASK_ACCESS_KEYS="${KEYS}\n  shop:secret-of-shop:read"\nCASK_PORT=1`);
  expect(env).toEqual({ CASK_ACCESS_KEYS: `${KEYS}\n  shop:secret-of-shop:read`, CASK_PORT: "1" });
});

test.each([
  [`CASK_ACCESS_KEYS: ${KEYS}`, "line 1: write CASK_ACCESS_KEYS=VALUE"],
  [`  - ${LINE}`, "line 1: write CASK_ACCESS_KEYS=VALUE"],
  [`set ${LINE}`, "line 1: write CASK_ACCESS_KEYS=VALUE"],
  [`"${LINE}"`, "line 1: write CASK_ACCESS_KEYS=VALUE"],
  [`Environment=${LINE}`, "line 1: write CASK_ACCESS_KEYS=VALUE"],
  [`CASK_HOST=::1 ${LINE}`, "line 1: write CASK_ACCESS_KEYS=VALUE"],
  [`CASK_CLUSTER_SECRET=no-line-end${LINE}`, "line 1: write CASK_ACCESS_KEYS=VALUE"],
  [`CASK_ZONE="a" ${LINE}`, "line 1: write CASK_ACCESS_KEYS=VALUE"],
  [`CASK_ACCESS_KEYS="${KEYS}",b:secret-of-b:read`, "line 1: CASK_ACCESS_KEYS continues after its closing quote"],
  [`cask-access-keys=${KEYS}`, "line 1: write CASK_ACCESS_KEYS, with underscores"],
  [`CASK_ACCESS_KEYS=“${KEYS}”`, "line 1: CASK_ACCESS_KEYS has typographic quotes"],
  [`CASK_ZONE="a\nCASK_ACCESS_KEYS="${KEYS}"`, "line 1: the closing quote is missing"],
  [`CASK_ACCESS_KEYS=a:secret-of-a:read,\n${KEYS}\n\n[node]`, /line 2: is neither.*\n {2}line 4: is neither/],
  [`${LINE}\nCASK_ACCESS_KEYS=`, "line 2: CASK_ACCESS_KEYS is already set in line 1"],
])("refuses %j by its line, without the secret", (content, message) => {
  expect(() => readEnvFile(content)).toThrow(message);
  expect(() => readEnvFile(content)).not.toThrow("secret-of");
});

test.each(["CASK_PORT=1 # or CASK_PORT=2", "OTHER='CASK_PORT=2' # CASK_PORT=3\nCASK_PORT=1"])(
  "takes no setting from the comment or the quotes in %j",
  (content) => expect(readEnvFile(content).env["CASK_PORT"]).toBe("1"),
);

test.each(["OTHER=C:\\", "# keys \\", 'OTHER="open'])("warns that systemd joins %s and the next line", (before) => {
  const { env, verbatim, warnings } = readEnvFile(`${before}\n${LINE}\n`);
  expect(env["CASK_ACCESS_KEYS"]).toEqual(KEYS);
  expect(verbatim["CASK_ACCESS_KEYS"]).toBeUndefined();
  expect(warnings).toEqual([expect.stringContaining("line 2: systemd would ignore")]);
});

test("finds the lines that neither cask nor Node.js reads, such as the rest of a secret", () => {
  const content = "CASK_CLUSTER_SECRET=abcd\nefgh==\nNODE_OPTIONS=--trace-gc\nAWS_REGION=a\nREPLICATION=3";
  expect(readEnvFile(content).foreignLines).toEqual([2, 5]);
});

test("finds the settings whose quotes docker run would keep", () => {
  expect(readEnvFile(`CASK_ZONE='a'\nCASK_PORT=1\nCASK_UUID="b"\nTZ='UTC'`).quotedLines).toEqual([1, 3]);
});

test("warns about a setting that is given twice", () => {
  expect(readEnvFile("CASK_PORT=1\n\ncask_port=2")).toMatchObject({
    env: { CASK_PORT: "2" },
    warnings: ["line 3: CASK_PORT is already set in line 1; the later line counts"],
  });
});
