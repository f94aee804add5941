import { decodeDocument, decodeLeniently, encodingWarning, parseForm } from "../../src/core/text.ts";

const TEXT = '{"prefix":"Entwürfe/"}';
const BOM = "\ufeff";

const utf16 = (text: string) => Buffer.from(text, "utf16le");

test.each([
  ["UTF-8", Buffer.from(TEXT)],
  ["UTF-8 with a byte order mark", Buffer.from(BOM + TEXT)],
  ["UTF-16LE", utf16(TEXT)],
  ["UTF-16LE with a byte order mark", utf16(BOM + TEXT)],
  ["UTF-16BE with a byte order mark", utf16(BOM + TEXT).swap16()],
])("reads a document in %s", (_, bytes) => {
  expect(decodeDocument(bytes)).toBe(TEXT);
});

test.each([
  ["Windows-1252", Buffer.from(TEXT, "latin1")],
  ["truncated UTF-16", utf16(BOM + TEXT).subarray(0, -1)],
  ["UTF-32", utf16([...(BOM + TEXT)].map((letter) => `${letter}\0`).join(""))],
])("refuses a document in %s", (_, bytes) => {
  expect(() => decodeDocument(bytes, "policy.json")).toThrow(/^policy.json .*save it as UTF-8$/);
});

test("a form's fields must be UTF-8", () => {
  expect(parseForm("prefix=Entw%C3%BCrfe%2F+100%").get("prefix")).toBe("Entwürfe/ 100%");
  expect(() => parseForm("prefix=Entw%FCrfe")).toThrow("save it as UTF-8");
});

test("a password in Windows-1252 keeps its value, and gets a warning that does not show it", () => {
  const password = decodeLeniently(Buffer.from("grüne Wiese", "latin1"));
  expect(password).toBe("gr\ufffdne Wiese");
  expect(encodingWarning("the password", password)).toContain("save it as UTF-8");
  expect(encodingWarning("the password", password)).not.toContain("Wiese");
  expect(encodingWarning("the password", "grüne Wiese")).toBeNull();
});
