import { execFileSync } from "node:child_process";
import { printable, printableJson, quoted, quotedPath } from "../../src/core/printable.ts";
import { SeededRandom } from "../support/fakes/seeded-random.ts";

const PIECES = [
  ..."ab1 -=~#!%*?[]{},;&|<>()$`'\"\\\n\r\t\x01\x1b\x7f\x81\x88\x9b\u00e4\u2028\u202e\u2066\u{1f600}",
  ...["$(echo ran)", "`echo ran`", "$HOME", "%s", "\\n", "\\c", "--"],
];

function randomWords(seed: number): string[] {
  const random = new SeededRandom(seed);
  const below = (count: number) => Math.floor(random.next() * count);
  const word = () => Array.from({ length: below(7) }, () => PIECES[below(PIECES.length)]).join("");
  return Array.from({ length: 200 }, word);
}

test.each([1, 2, 3])("a shell gets exactly the arguments of a printed command (seed %i)", (seed) => {
  const words = randomWords(seed);
  const output = execFileSync("sh", ["-c", `printf '%s\\000' ${words.map(quoted).join(" ")}`], { encoding: "utf8" });
  expect(output.split("\0").slice(0, -1)).toEqual(words);
});

test("a terminal shows a quoted argument unchanged, unless it ends with a line feed", () => {
  const words = randomWords(4);
  const changed = words.filter((word) => printable(quoted(word)) !== quoted(word));
  expect(changed).toEqual(words.filter((word) => word.endsWith("\n")));
});

test("a plain word needs no quotes, and a path never looks like an option", () => {
  expect(["docs/a-1.pdf", "-rf", "-", "-a b"].map(quotedPath)).toEqual(["docs/a-1.pdf", "./-rf", "-", "'./-a b'"]);
});

test("control characters are percent-encoded in text, and escaped in JSON", () => {
  const key = "ä\r\n\x9b\u202e";
  expect(printable(key)).toBe("ä%0D%0A%C2%9B%E2%80%AE");
  expect(printableJson(JSON.stringify(key))).toBe('"ä\\r\\n\\u009b\\u202e"');
});
