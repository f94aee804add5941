import { deriveSecret } from "../../../src/model/iam/seal.ts";
import { BackupSecret, type OwnSecrets } from "../../../src/model/objects/backup-secret.ts";
import { stub } from "../../support/fakes/stub.ts";

const GIVEN: OwnSecrets = { secrets: ["first"], rootKey: "root:one", isGenerated: false, former: [] };
const GENERATED: OwnSecrets = { ...GIVEN, isGenerated: true };

/** Returns a function that starts a node on drives whose backup has run with these secrets. */
async function drivesOf(recorded: OwnSecrets): Promise<(changed?: Partial<OwnSecrets>) => BackupSecret> {
  let value: object | undefined;
  const records = {
    get: () => (value ? { state: "present", value } : { state: "absent" }),
    put: async (_kind: unknown, _key: string, next: object) => {
      value = next;
    },
  };
  const start = (changed = {}) => new BackupSecret(stub({ records }), { ...recorded, ...changed });
  await start().record();
  return start;
}

test.each([
  ["another secret", GIVEN, { secrets: ["other"] }],
  ["another secret beside a stale old one", GIVEN, { secrets: ["other", "stale"] }],
  ["no secret", GIVEN, { secrets: [] }],
  ["a generated secret with another root password", GENERATED, { rootKey: "root:two" }],
  ["a secret in place of the generated one", GENERATED, { secrets: ["other"], isGenerated: false, former: ["first"] }],
])("%s may be a clone's, and does not replace the record", async (_name, recorded, changed) => {
  const node = (await drivesOf(recorded))(changed);
  expect(node.differs()).toBe(true);
  expect(node.needsUpdate()).toBe(false);
});

test.each([
  ["another root password beside the same given secret", GIVEN, { rootKey: "root:two" }],
  ["a rotation", GIVEN, { secrets: ["other", "first"] }],
  ["the generated secret as a setting", GENERATED, { isGenerated: false }],
  ["growth into a cluster", GENERATED, { secrets: [deriveSecret("root:one")], isGenerated: false, former: ["first"] }],
])("%s continues the backup", async (_name, recorded, changed) => {
  expect((await drivesOf(recorded))(changed).differs()).toBe(false);
});

test("a reload continues the backup, and its secret counts after a restart", async () => {
  const start = await drivesOf(GIVEN);
  const node = start();
  node.renew({ ...GIVEN, secrets: ["other"] });
  expect(node.differs()).toBe(false);
  expect(node.needsUpdate()).toBe(true);
  await node.record();
  expect(start({ secrets: ["other"] }).differs()).toBe(false);
});

test("a node that has not reached the second round of a rotation does not undo the record", async () => {
  const start = await drivesOf(GIVEN);
  const behind = start({ secrets: ["first", "other"] });
  expect(behind.needsUpdate()).toBe(false);
  await start({ secrets: ["other", "first"] }).record();
  expect(behind.needsUpdate()).toBe(false);
});
