import { SystemClock } from "../../../src/core/async/clock.ts";
import { silentLogger } from "../../../src/core/log.ts";
import { SystemRandom } from "../../../src/core/random.ts";
import { Keyring } from "../../../src/model/encryption/keyring.ts";
import { MetadataStore } from "../../../src/model/metadata/store/metadata-store.ts";
import { Lookup } from "../../../src/model/objects/lookup.ts";
import { Steps } from "../../conformance/steps.ts";
import { stub } from "../../support/fakes/stub.ts";
import { unwiredNode } from "../../support/fakes/unwired-node.ts";
import { replicatorStub } from "../../support/metadata/replicator.ts";
import { addObject } from "../../support/metadata/rows.ts";

test("a list of large and expired entries lets other requests go on, and still has full pages", async () => {
  const metastore = await MetadataStore.open({
    hooks: unwiredNode().metastore,
    path: ":memory:",
    clock: new SystemClock(),
    random: new SystemRandom(),
    log: silentLogger(),
  });
  const large = { text: "x".repeat(1_100_000) };
  for (const name of ["a", "b/1", "b/2", "c old", "d old", "e old", "f", "g", "h"])
    await addObject(metastore, "docs", name, large);
  const expiry = {
    hasRule: () => true,
    announced: () => null,
    isOver: ({ name }: { name: string }) => name.endsWith("old"),
  };
  const lookup = new Lookup(
    stub({ metastore, expiry, keyring: new Keyring(), replicator: replicatorStub(new Steps()) }),
  );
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

test.each(["file", "list"])("a node answers others about a %s only if its own list is ready", async (kind) => {
  const lookup = new Lookup(stub({ replicator: { ...replicatorStub(new Steps()), provides: () => false } }));
  await expect(lookup.answer(stub({ kind }))).rejects.toThrow("not complete");
});
