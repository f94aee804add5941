import { exactVersionCondition } from "../../src/metadata/object-version.ts";
import { stub } from "../support/fakes/stub.ts";
import { keyOf } from "../support/sim/names/encryption.ts";
import { Stage } from "../support/sim/protocol/stage.ts";

test.each([1, 2, 3])("a file that node %i makes private while it is stored again stays private", async (setter) => {
  const stage = await Stage.open({ nodes: 3, quorum: 2 });
  const rewriter = stage.node(2).objects;
  const { objects } = stage.node(setter);
  objects.keyring.renew([keyOf("first")]);
  objects.keySelector.encryptsOnlyOnRequest = true; // the nodes of the stage store no bytes
  const succeeds = (work: Promise<unknown>) =>
    Promise.allSettled([work]).then(([{ status }]) => status === "fulfilled");
  let racesCount = 0;
  for (let delayMs = 0; delayMs < 60; delayMs += 2) {
    const name = `after-${delayMs}`;
    const file = { bucket: "docs", name, type: null, headers: {}, metadata: {}, expiresMs: null };
    const put = (more = {}) => rewriter.put({ ...file, ...more }, stub({ sha1: "a".repeat(40) }));
    const [{ version }] = await Promise.all([put(), stage.wait(300)]);
    const rewriting = succeeds(put({ expected: exactVersionCondition(version), copyOf: version.id }));
    await stage.wait(delayMs);
    const setting = succeeds(objects.setAttributes(() => objects.findLatest("docs", name), { acl: "private" }));
    await stage.wait(500);
    if (!(await setting)) continue;
    if (await rewriting) racesCount++;
    expect([name, rewriter.findUnguarded("docs", name)?.details.acl]).toEqual([name, "private"]);
  }
  expect(racesCount).toBeGreaterThan(0);
});
