import type { CaskError } from "../../../../src/core/errors.ts";
import { MultipartUploads } from "../../../../src/model/objects/multipart/multipart-uploads.ts";
import { SeededRandom } from "../../../support/fakes/seeded-random.ts";
import { stub } from "../../../support/fakes/stub.ts";
import { Stage } from "../../../support/sim/protocol/stage.ts";

const SHA1 = "a".repeat(40);

/** Three nodes with a quorum of two, and an upload with one part. */
async function staged() {
  const stage = await Stage.open({ nodes: 3, quorum: 2 });
  const at = (id: number) => {
    const { metastore, objects, replicator, process: clock } = stage.node(id);
    return new MultipartUploads({ metastore, objects, replicator, random: new SeededRandom(1), clock });
  };
  /** Resolves with the code of the error, or with "done". */
  const run = async (work: Promise<unknown>) => {
    let outcome: string | undefined;
    work
      .then(
        () => "done",
        ({ code }: CaskError) => code,
      )
      .then((result) => (outcome = result));
    await stage.until(() => outcome, 60_000);
    return outcome;
  };
  const beginning = at(1).begin({ bucket: "docs", name: "a", type: null, headers: {}, metadata: {} });
  await run(beginning);
  const id = await beginning;
  await run(at(1).putPart({ id, number: 1 }, stub({ sha1: SHA1 })));
  const complete = (expected?: string) =>
    at(1).complete({ id, parts: [{ number: 1, etag: SHA1 }], expected, check: async () => undefined });
  return { stage, at, run, id, complete };
}

test("an abort works and can be repeated while a node is down", async () => {
  const { stage, at, run, id, complete } = await staged();
  stage.only("23");
  expect(await run(at(2).abort(id))).toBe("done");
  expect(await run(at(3).abort(id))).toBe("done");
  stage.heal();
  expect(await run(complete())).toBe("NOT_FOUND");
});

describe.each([undefined, "absent"])("with the condition %s", (expected) => {
  test.each([1, 2, 3, 4, 5, 6, 7])("an abort is final if the completing node is cut off at write %i", async (step) => {
    const { stage, at, run, id, complete } = await staged();
    let count = 0;
    stage.world.afterWrite = ({ uuid }, call) => {
      const counts = uuid === "1" && ["begin", "publish", "finish", "propose", "choose", "endParts"].includes(call);
      if (counts && ++count === step) stage.only("23");
    };
    complete(expected).catch(() => undefined);
    await stage.until(() => count >= step, 500);
    const first = await run(at(2).abort(id));
    if (first === "DONT_KNOW") {
      const listing = at(3).list("docs");
      await run(listing);
      expect(await listing).toMatchObject([{ id }]);
    }
    stage.heal();
    await stage.wait(30_000);
    const second = await run(at(3).abort(id));
    if (first !== "DONT_KNOW") expect(second).toBe(first);
    expect(["done", "NOT_FOUND"]).toContain(second);
    await stage.wait(5_000);
    const shown = [1, 2, 3].map((node) => stage.node(node).table.find("docs", "a") !== null);
    expect(shown).toEqual(Array(3).fill(second === "NOT_FOUND"));
  });
});
