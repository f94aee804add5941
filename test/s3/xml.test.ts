import { listOf, parseXml, parseLongXml, xmlOf } from "../../src/s3/xml.ts";
import { outcomeOf } from "../support/fakes/stub.ts";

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
