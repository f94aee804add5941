import { decodeDocument, parseForm } from "../../src/core/text.ts";

const TEXT = '{"prefix":"Entwürfe/"}';
const BOM = "\ufeff";

const utf16 = (text: string) => Buffer.from(text, "utf16le");

test.each([
  ["UTF-8", Buffer.from(TEXT)],
  ["UTF-8 with a byte order mark", Buffer.from(BOM + TEXT)],
  ["UTF-16LE with a byte order mark", utf16(BOM + TEXT)],
  ["UTF-16BE with a byte order mark", utf16(BOM + TEXT).swap16()],
])("reads a document in %s", (_, bytes) => {
  expect(decodeDocument(bytes)).toBe(TEXT);
});

test.each([
  ["Windows-1252", Buffer.from(TEXT, "latin1")],
  ["UTF-16 without a byte order mark", utf16(TEXT)],
  ["truncated UTF-16", utf16(BOM + TEXT).subarray(0, -1)],
  ["UTF-32", utf16([...(BOM + TEXT)].map((letter) => `${letter}\0`).join(""))],
])("refuses a document in %s", (_, bytes) => {
  expect(() => decodeDocument(bytes, "policy.json")).toThrow(/^policy.json .*save it as UTF-8$/);
});

test("a form's fields must be UTF-8", () => {
  expect(parseForm("prefix=Entw%C3%BCrfe%2F+100%").get("prefix")).toBe("Entwürfe/ 100%");
  expect(() => parseForm("prefix=Entw%FCrfe")).toThrow("save it as UTF-8");
});

test("a replacement character that a document really has is kept", () => {
  expect(decodeDocument(Buffer.from("a\ufffdb"))).toBe("a\ufffdb");
});
