import { keyOfBytes } from "../../../src/core/key.ts";
import { pendingRowOf } from "../../../src/model/metadata/store/versions/rewrites.ts";
import { stub } from "../../support/fakes/stub.ts";
import { Stage } from "../../support/sim/protocol/stage.ts";

test.each([1, 2, 3])("a file that node %i makes private while it is stored again stays private", async (setter) => {
  const stage = await Stage.open({ nodes: 3, quorum: 2 });
  const { objects: rewriter, metastore, replicator } = stage.node(2);
  const { objects } = stage.node(setter);
  const succeeds = (work: Promise<unknown>) =>
    Promise.allSettled([work]).then(([{ status }]) => status === "fulfilled");
  let racesCount = 0;
  for (let delayMs = 0; delayMs < 60; delayMs += 2) {
    const name = `after-${delayMs}`;
    const file = { bucket: "docs", name, type: null, headers: {}, metadata: {}, expiresMs: null };
    const [{ version }] = await Promise.all([rewriter.put(file, stub({ sha1: "a".repeat(40) })), stage.wait(300)]);
    const part = { key: keyOfBytes(Buffer.from(name)), sizeBytes: 0, blobBytes: 1 };
    const store = async () => {
      await metastore.write("begin", pendingRowOf(version.id, part));
      const content = { parts: [part], sha1: "b".repeat(40), rewrite: "1" };
      expect(await metastore.write("rewrite", version.id, version.details.parts, content)).toBe(true);
    };
    const rewriting = succeeds(replicator.write({ needs: "order", store }));
    await stage.wait(delayMs);
    const setting = succeeds(objects.setAttributes(() => objects.findLatest("docs", name), { acl: "private" }));
    await stage.wait(500);
    if (!(await setting)) continue;
    if (await rewriting) racesCount++;
    const details = rewriter.findUnguarded("docs", name)?.details;
    expect([name, details?.acl, details?.parts]).toEqual([name, "private", [part]]);
  }
  expect(racesCount).toBeGreaterThan(0);
});
