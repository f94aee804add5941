import { XMLParser } from "fast-xml-parser";
import { ELEMENT_MAX_CHARS, listOf, parseLongXml, parseXml, xmlOf } from "../../../src/api/s3/xml.ts";
import { SeededRandom } from "../../support/fakes/seeded-random.ts";
import { outcomeOf } from "../../support/fakes/stub.ts";

const keyOf = (i: number) => `key ${i} &lt;&#34;é${"x".repeat(i % 50)}`;
const objects = Array.from({ length: 3_000 }, (_, i) => `<Object><Key>${keyOf(i)}</Key></Object>`);

it("reads a long list as a short one", async () => {
  const text = `<?xml version="1.0"?>\n<Delete xmlns="x"><Quiet>true</Quiet>${objects.join("\n")}<Last>1</Last></Delete>`;
  const parsed = await parseLongXml(text, "Delete");
  expect(parsed["Object"]).toHaveLength(objects.length);
  expect(parsed).toMatchObject({ Quiet: "true", Last: "1", Object: parseXml(text, "Delete")["Object"] });
});

it.each([
  ["is cut off", `<Delete>${objects.join("")}`],
  ["is broken in the middle", `<Delete>${objects.join("").replace("</Key></Object>", "</Object></Key>")}</Delete>`],
  ["has another root", `<Other>${objects.join("")}</Other>`],
])("rejects a long list that %s", async (_what, text) => {
  await expect(parseLongXml(text, "Delete")).rejects.toMatchObject({ code: "MalformedXML" });
});

it("refuses text where elements belong, and tags that do not match", () => {
  const texts = ["<A> </A>", "<A>text</A>", "<A><b></c></A>"];
  expect(texts.map((text) => outcomeOf(() => parseXml(text, "A")))).toEqual([
    {},
    "400 MalformedXML",
    "400 MalformedXML",
  ]);
  expect(outcomeOf(() => listOf("text"))).toBe("400 MalformedXML");
});

it("keeps white space and digits as they are, in both directions", () => {
  const elements = { Key: " a\t\r\n ", Size: "007" };
  expect(parseXml(xmlOf("A", { ...elements, Empty: null }), "A")).toEqual({ ...elements, Empty: "" });
});

it("lets other requests take a turn after each 8 KiB of a list", async () => {
  const item = `${"<Part><A>".padEnd(8_192 - 4, "x")}</A></Part>`;
  let turns = 0;
  let isDone = false;
  const parsed = parseLongXml(`<List>${item.repeat(10)}</List>`, "List").finally(() => {
    isDone = true;
  });
  for (; !isDone; turns++) await new Promise(setImmediate);
  await parsed;
  expect(turns).toBeGreaterThanOrEqual(10);
});

it("reads CDATA as text, and skips comments, instructions and prefixes", async () => {
  const key = "<Key>a<![CDATA[</Key></Object>&amp;<!--]]>&amp;lt;<!-- <Key>b</Key> <![CDATA[ --></Key>";
  const list = `<?xml version="1.0"?><!-- <Object> --><Delete><?hint?>${`<Object>${key}</Object>`.repeat(500)}</Delete>`;
  const objects = Array(500).fill({ Key: "a</Key></Object>&amp;<!--&lt;" });
  expect(await parseLongXml(list, "Delete")).toEqual({ Object: objects });
  expect(parseXml('<s:A xmlns:s="x"><s:B>1</s:B></s:A>', "A")).toEqual({ B: "1" });
});

it.each(['<!DOCTYPE A [<!ENTITY e "x">]><A/>', "<A><![CDATA[</A>", `<A>${"<!--".repeat(500_000)}</A>`])(
  "refuses declarations, and what has no end (%#)",
  (text) => {
    expect(outcomeOf(() => parseXml(text, "A"))).toBe("400 MalformedXML");
  },
);

it("gives the parser each character about once, however much precedes the list", async () => {
  const parse = jest.spyOn(XMLParser.prototype, "parse");
  const text = `<Delete a="${"x".repeat(100_000)}">${"<Quiet>true</Quiet>".repeat(5_000)}${objects.join("")}</Delete>`;
  expect((await parseLongXml(text, "Delete"))["Object"]).toHaveLength(objects.length);
  const parsedChars = parse.mock.calls.reduce((sum, [piece]) => sum + piece.length, 0);
  parse.mockRestore();
  expect(parsedChars).toBeGreaterThanOrEqual(text.length);
  expect(parsedChars).toBeLessThan(1.01 * text.length);
});

it("limits each child of the root, but not the white space between them", async () => {
  const withText = (chars: number) => parseLongXml(`<A><B>${"x".repeat(chars)}</B></A>`, "A");
  expect((await withText(ELEMENT_MAX_CHARS))["B"]).toHaveLength(ELEMENT_MAX_CHARS);
  await expect(withText(2 * ELEMENT_MAX_CHARS)).rejects.toThrow(`at most ${ELEMENT_MAX_CHARS} characters`);
  const blank = " ".repeat(2 * ELEMENT_MAX_CHARS);
  expect(await parseLongXml(`<A>${blank}<B>1</B>${blank}</A>${blank}`, "A")).toMatchObject({ B: "1" });
});

it("refuses a long document whose children have countless names", async () => {
  const children = Array.from({ length: 5_000 }, (_, i) => `<B${i}/>`);
  await expect(parseLongXml(`<A>${children.join("")}</A>`, "A")).rejects.toMatchObject({ code: "MalformedXML" });
});

it.each([1, 2, 3, 4, 5])("reads a random document in steps as it does at once (seed %i)", async (seed) => {
  const random = new SeededRandom(seed);
  const below = (bound: number) => Math.floor(random.next() * bound);
  const element = (depth: number): string => {
    const name = ["A", "Ab", "p:A", "Root"][below(4)];
    if (below(8) === 0) return `<${name}/>`;
    const children = Array.from({ length: depth === 0 ? 0 : below(4) }, () => element(depth - 1));
    return `<${name} x="1">${children.join("") || "a &amp; b".repeat(below(40))}</${name}>`;
  };
  const text = `<?xml version="1.0"?><Root>${Array.from({ length: 200 }, () => element(2)).join("")}</Root>`;
  expect(await parseLongXml(text, "Root")).toEqual(parseXml(text, "Root"));
});
