import { sourceFiles } from "./support/rules/source-files.ts";
import { tidyViolations } from "./support/rules/tidy-rules.ts";

test("the code follows the style rules", () => {
  expect(tidyViolations([...sourceFiles("src"), ...sourceFiles("test")])).toEqual([]);
});

describe("the rules detect", () => {
  const check = (path: string, text: string) => tidyViolations([{ path, text }]);

  test.each([
    ["process.env", "const a = process.env.CASK_PORT;"],
    ["the wall clock", "const now = Date.now();"],
    ["timers", "setTimeout(() => done(), 5);"],
    ["Math.random", "const r = Math.random();"],
    ["console", "console.log(1);"],
    ["a callback that does nothing until it is assigned", "  onFull: () => void = () => undefined;"],
    ["a callback that is missing until it is assigned", "  makeRoom?: () => void;"],
    ["a limiter with a copy of a setting", "const rate = new RateLimit(config.CASK_SCRUB_RATE, clock);"],
    ["a comment beyond the formatter's width", `// ${"word ".repeat(30)}`],
    ["default exports", "export default 1;"],
    ["a property that nobody waits for", "  fc.assert(property);"],
    ["any", "function f(a: any) {}"],
    ["a caught error without a name", "try { a(); } catch { b(); }"],
    ["left-over debugging code", "const a = 1; const TODO = 2;"],
  ])("%s", (_name, text) => {
    expect(check("src/core/a.ts", text)).toHaveLength(1);
  });

  test.each([
    'nightly(test)("a", () => undefined);',
    "test.each(firstOrAll(1, [1, 2]));",
    'const count = process.env["LONG_RUN"] ? 9 : 1;',
    'const count = process.env["CI"] ? 1 : 9;',
  ])("a test that asks which run it is in: %s", (text) => {
    expect(check("test/a.slow.test.ts", text)).toEqual([expect.stringContaining("only the file name decides")]);
  });

  test("nothing in comments, or where it is allowed", () => {
    expect(check("src/core/a.ts", "// Date.now() would jump\n/* process.env */")).toEqual([]);
    expect(check("src/core/async/clock.ts", "const now = Date.now();")).toEqual([]);
  });

  test("wrong names and long functions", () => {
    expect(check("src/core/utils.ts", "")).toHaveLength(1);
    expect(check("src/core/myFile.ts", "")).toHaveLength(1);
    const long = `export function f() {\n${"  a;\n".repeat(70)}}\n`;
    expect(check("src/core/a.ts", long)).toEqual([expect.stringContaining("a function of 72 lines")]);
    expect(
      check("src/core/a.ts", `class A {\n  async f(): Promise<void> {\n${"    a;\n".repeat(70)}  }\n}\n`),
    ).toHaveLength(1);
  });
});
