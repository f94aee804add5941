import { SystemClock } from "../../src/core/async/clock.ts";
import { silentLogger } from "../../src/core/log.ts";
import { SystemRandom } from "../../src/core/random.ts";
import { Directory } from "../../src/files/directory/directory.ts";
import { Lookup, type LookupOptions } from "../../src/files/lookup.ts";
import { Steps } from "../conformance/steps.ts";
import { stub } from "../support/fakes/stub.ts";
import { withAgreement } from "../support/files/agreement.ts";

test("a list of large and expired entries lets other requests go on, and still has full pages", async () => {
  const directory = await Directory.open({
    path: ":memory:",
    clock: new SystemClock(),
    random: new SystemRandom(),
    log: silentLogger(),
  });
  const large = { text: "x".repeat(1_100_000) };
  for (const name of ["a", "b/1", "b/2", "c old", "d old", "e old", "f", "g", "h"])
    await directory.add("docs", name, large);
  const expiry = { hasRule: () => true, of: () => null, isOver: ({ name }: { name: string }) => name.endsWith("old") };
  const replication = { isCurrent: true, ready: async () => undefined, catchUp: async () => [] };
  const lookup = new Lookup(withAgreement({ directory, expiry, replication }) as unknown as LookupOptions);
  const other = jest.fn();
  setImmediate(other);
  const page = await lookup.list("docs", { delimiter: "/", limit: 4 });
  expect({ ...page, files: page.files.map(({ name }) => name) }).toEqual({
    files: ["a", "f", "g"],
    folders: ["b/"],
    last: "g",
    next: "h",
  });
  expect(other).toHaveBeenCalled();
});

describe("a node whose list is out of date", () => {
  function setUp() {
    const steps = new Steps();
    const replication = {
      ...steps.slow({ ready: null, afterLongAnswers: null, catchUp: ["b", "c"] }),
      isCurrent: false,
      mayBeNewer: jest.fn(),
    };
    return {
      steps,
      replication,
      lookup: new Lookup(
        stub(withAgreement({ replication, directory: { find: () => null }, elsewhere: steps.slow({ ask: null }) })),
      ),
    };
  }

  test("asks another node, and then waits for the names that it is fetching", async () => {
    const { steps, replication, lookup } = setUp();
    for (const ask of [() => lookup.list("docs", { limit: 1 }), () => lookup.find("docs", "a")]) {
      expect(await steps.of(ask)).toBe("ready ask afterLongAnswers catchUp !DONT_KNOW");
      expect(steps.result).toMatchObject({ message: expect.stringContaining(": b, c") });
    }
    expect(replication.mayBeNewer.mock.calls).toEqual([["docs", "a"]]);
    replication.mayBeNewer.mockReturnValue(true);
    await expect(lookup.find("docs", "a")).rejects.toThrow("knows of a newer version");
    steps.answer("ask", { files: ["the file"] }, { files: [] });
    expect(await lookup.find("docs", "a")).toBe("the file");
    await expect(lookup.find("docs", "a")).rejects.toMatchObject({ code: "NOT_FOUND" });
  });

  test.each(["file", "list"])(
    "answers others about a %s only when it is current, with what the asking node has seen",
    async (kind) => {
      const { steps, replication, lookup } = setUp();
      const ask = () => steps.of(() => lookup.answer(stub({ kind })));
      expect(await ask()).toBe("ready !DONT_KNOW");
      replication.isCurrent = true;
      expect([await ask(), steps.args["catchUp"]]).toEqual(["ready catchUp !DONT_KNOW", [{ kind }]]);
    },
  );
});
