import * as fc from "fast-check";
import { readEnvFile } from "../../src/config/env-file.ts";

const KEYS = "boss:secret-of-boss:admin";
const LINE = `CASK_ACCESS_KEYS=${KEYS}`;

const envOf = (content: string | Buffer) => readEnvFile(Buffer.from(content)).env;

test.each([
  ["a byte order mark", `\uFEFF${LINE}`],
  ["UTF-16", Buffer.from(`\uFEFF${LINE}\r\n`, "utf16le")],
  ["UTF-16 with the high byte first", Buffer.from(`\uFEFF${LINE}`, "utf16le").swap16()],
  ["a no-break space", `\u00A0${LINE}\u00A0`],
  ["a colon", `CASK_ACCESS_KEYS: ${KEYS}`],
  ["export", `export ${LINE}`],
  ["spaces and a tab", `\t CASK_ACCESS_KEYS = ${KEYS} `],
  ["line ends of old Macs", `# keys\r${LINE}\r`],
  ["an empty value with a space before it", `OTHER= \n${LINE}`],
  ["a comment as systemd has them", `; keys\n${LINE}`],
  ["quotes and a comment", `CASK_ACCESS_KEYS='${KEYS}' # Ann's`],
  ["a backslash before it", `OTHER=C:\\\n${LINE}`],
  ["an unclosed quote before it", `OTHER="open\n${LINE}`],
  ["an empty line for it before", `CASK_ACCESS_KEYS=\n${LINE}`],
])("reads a line with %s", (_what, content) => {
  expect(envOf(content)["CASK_ACCESS_KEYS"]).toEqual(KEYS);
});

test.each([
  ["'CASK_A=b'", "CASK_A=b"],
  ["'a\\nb'", "a\\nb"],
])("reads the password %s", (typed, value) => {
  expect(envOf(`CASK_BACKUP_PASSWORD=${typed}`)).toEqual({ CASK_BACKUP_PASSWORD: value });
});

test("reads a value in quotes that has several lines", () => {
  const env = envOf(`CASK_ACCESS_KEYS="${KEYS}\n  cask_shop:secret-of-shop:read"\nCASK_PORT=1`);
  expect(env).toEqual({ CASK_ACCESS_KEYS: `${KEYS}\n  cask_shop:secret-of-shop:read`, CASK_PORT: "1" });
});

test.each([
  [`  - ${LINE}`, "line 1: write CASK_ACCESS_KEYS=VALUE"],
  [`\u200B${LINE}`, "line 1: write CASK_ACCESS_KEYS=VALUE"],
  [`set ${LINE}`, "line 1: write CASK_ACCESS_KEYS=VALUE"],
  [`"${LINE}"`, "line 1: write CASK_ACCESS_KEYS=VALUE"],
  [`Environment=${LINE}`, "line 1: write CASK_ACCESS_KEYS=VALUE"],
  [`CASK_HOST=::1 ${LINE}`, "line 1: write CASK_ACCESS_KEYS=VALUE"],
  [`CASK_CLUSTER_SECRET=no-line-end${LINE}`, "line 1: write CASK_ACCESS_KEYS=VALUE"],
  [`CASK_ZONE="a" ${LINE}`, "line 1: write CASK_ACCESS_KEYS=VALUE"],
  [`CASK_ZONE="a\nCASK_ACCESS_KEYS="${KEYS}"`, "line 1: write CASK_ACCESS_KEYS=VALUE on a line of its own"],
  [`NOTE="a\ncask_access_keys=${KEYS}\nTZ="UTC"`, "line 1: write cask_access_keys=VALUE on a line of its own"],
  [`NOTE="a\nCASK_ACCESS_KEYS: ${KEYS}\nTZ="UTC"`, "line 1: write CASK_ACCESS_KEYS=VALUE on a line of its own"],
  ['NOTE="a\nAWS_SECRET_ACCESS_KEY=secret-of-b"', "line 1: write AWS_SECRET_ACCESS_KEY=VALUE on a line of its own"],
  ["CASK_BACKUP_PASSWORD=secret-of-b\u200B", "CASK_BACKUP_PASSWORD begins or ends with an invisible character"],
  ["CASK_CLUSTER_SECRET=\u2060'secret-of-b'", "CASK_CLUSTER_SECRET begins or ends with an invisible character"],
  ['CASK_BACKUP_PASSWORD="secret-of\\" # a 5"', "around the whole value"],
  ['CASK_BACKUP_PASSWORD="secret-of\\rest"', "in double quotes. Use 'single quotes'"],
  [`CASK_ACCESS_KEYS="${KEYS}",b:secret-of-b:read`, "around the whole value of CASK_ACCESS_KEYS"],
  [`CASK_ACCESS_KEYS="${KEYS}`, "around the whole value of CASK_ACCESS_KEYS"],
  [`CASK_ACCESS_KEYS=“${KEYS}”`, "line 1: CASK_ACCESS_KEYS has typographic quotes"],
  [`CASK_ACCESS_KEYS=a:secret-of-a:read,\n${KEYS}\n\n[node]`, /line 2: is neither.*\n {2}line 4: is neither/],
  [`${LINE}\nCASK_ACCESS_KEYS=`, "line 2: CASK_ACCESS_KEYS is already set in line 1"],
  ["CASK_ENCRYPTION_KEYS=secret-of-a\nCASK_ENCRYPTION_KEYS=secret-of-b", "write all keys on one line"],
  ["CASK_SSL_CERT=/cert\nCASK_SSL_CERT=", "line 2: CASK_SSL_CERT is already set in line 1"],
  ["CASK_BACKUP_PASSWORD=secret-of#rest", "line 1: CASK_BACKUP_PASSWORD would end at #"],
  ["CASK_BACKUP_PASSWORD=secret-of #rest", "line 1: CASK_BACKUP_PASSWORD would end at #"],
  ["CASK_ADMIN_KEY=#secret-of", "line 1: CASK_ADMIN_KEY would end at #"],
  ["CASK_BACKUP=/mnt/disk#2", "line 1: CASK_BACKUP would end at #"],
  ["CASK_CLUSTER_SECRET=secret-of\nrestOfIt==", "line 2: seems to continue CASK_CLUSTER_SECRET"],
  [Buffer.from(LINE, "utf16le"), "save it as UTF-8"],
])("refuses %j by its line, without the secret", (content, message) => {
  expect(() => envOf(content)).toThrow(message);
  expect(() => envOf(content)).not.toThrow("secret-of");
});

test.each(["CASK_PORT=1 # or CASK_PORT=2", "CASK_PORT=2\nCASK_PORT=1"])("takes the right port from %j", (content) => {
  expect(envOf(content)["CASK_PORT"]).toBe("1");
});

test("a password of any characters is read whole, or refused", async () => {
  const passwords = fc.string({ unit: fc.constantFrom(..."an r#$=:\\'\"`ü"), minLength: 1 });
  const isWholeOrRefused = (password: string, quote: string) => {
    // Without quotes of its own, the line would not mean this password.
    fc.pre(quote !== "" || (password === password.trim() && !/^['"`]/.test(password)));
    fc.pre(quote === "" || !password.includes(quote));
    let env: Readonly<Record<string, string>>;
    try {
      env = envOf(`CASK_BACKUP_PASSWORD=${quote}${password}${quote}\n${LINE}\n`);
    } catch (error) {
      expect(error).toMatchObject({ code: "BAD_CONFIG" });
      expect(quote).not.toBe("'");
      return;
    }
    expect(env).toEqual({ CASK_BACKUP_PASSWORD: password, CASK_ACCESS_KEYS: KEYS });
  };
  await fc.assert(fc.property(passwords, fc.constantFrom("", "'", '"'), isWholeOrRefused), { seed: 1, numRuns: 3_000 });
});
