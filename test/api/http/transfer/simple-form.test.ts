import { once } from "node:events";
import { Busboy } from "@fastify/busboy";
import { fileOfSimpleForm } from "../../../../src/api/http/transfer/simple-form.ts";
import { SeededRandom } from "../../../support/fakes/seeded-random.ts";

const TYPE = "multipart/form-data; boundary=b";
const HEAD = '--b\r\nContent-Disposition: form-data; name="file"; filename="a.png"\r\nContent-Type: image/png\r\n\r\n';
const END = "\r\n--b--\r\n";

async function parsedFile(body: Buffer): Promise<string> {
  const parser = new Busboy({ headers: { "content-type": TYPE } });
  const chunks: Buffer[] = [];
  parser.on("file", (_name, file) => file.on("data", (chunk: Buffer) => chunks.push(chunk)));
  await once(parser.end(body), "finish");
  return Buffer.concat(chunks).toString();
}

test.each([
  ["a second part", `${HEAD}a\r\n${HEAD}b${END}`],
  ["another field name", `${HEAD.replace('"file"', '"other"')}a${END}`],
  ["no end", `${HEAD}a`],
  ["a preamble", `text\r\n${HEAD}a${END}`],
])("a form with %s is left to the parser", (_what, body) => {
  expect(fileOfSimpleForm(Buffer.from(body), TYPE)).toBeNull();
});

test("the file of a simple form is the one that the parser finds", async () => {
  const random = new SeededRandom(1);
  const pieces = ["\r", "\n", "\r\n", "-", "--", "--b", "b", " ", "x", ""];
  const piece = () => pieces[Math.floor(random.next() * pieces.length)];
  let simpleCount = 0;
  for (let i = 0; i < 2_000; i++) {
    const body = Buffer.from(HEAD + Array.from({ length: i % 8 }, piece).join("") + END);
    const file = fileOfSimpleForm(body, TYPE);
    if (!file) continue;
    simpleCount++;
    expect(file.toString()).toBe(await parsedFile(body));
  }
  expect(simpleCount).toBeGreaterThan(1_000);
});
