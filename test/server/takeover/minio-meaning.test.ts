import { effectiveCompat } from "../../../src/api/s3/minio/compat.ts";
import { AccessGuard } from "../../../src/cli/backup/restoring/access-guard.ts";
import { writeTakeover } from "../../../src/config/minio/takeover-state.ts";
import { strictest } from "../../../src/model/buckets/restrictions.ts";
import { DEFAULTS } from "../../../src/model/buckets/settings.ts";
import { isMarked, markedForMinio } from "../../../src/model/iam/policy/minio.ts";
import type { RestoredObject } from "../../../src/model/objects/restore.ts";
import { addressRuleNotes } from "../../../src/server/takeover/address-rules.ts";
import { allow, BOSS, deny, forEverybody, startPolicyNode } from "../../support/access/policies.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const STATEMENTS = [allow("GetObject", "docs/*"), deny("GetObject", "docs/private/*")];
const ofCask = { ...DEFAULTS, policy: forEverybody(...STATEMENTS) };
const ofMinio = { ...DEFAULTS, policy: markedForMinio(ofCask.policy) };

test("a Deny from MinIO limits only public access, until somebody adds another one", async () => {
  const node = await startPolicyNode();
  const stranger = await node.keyWith("stranger", allow("GetObject", "other/*"));
  await node.s3(BOSS, "PUT /docs/private/a", "a");
  const statusesWith = async (text: string) => {
    await node.s3(BOSS, "PUT /docs?policy", text);
    return Promise.all([BOSS, stranger, null].map(async (who) => (await node.s3(who, "GET /docs/private/a")).status));
  };
  try {
    expect(await statusesWith(ofMinio.policy)).toEqual([200, 403, 403]);
    expect((await node.s3(BOSS, "GET /docs?policy")).body).toBe(ofCask.policy);
    expect(await statusesWith(forEverybody(...STATEMENTS, allow("ListBucket", "docs")))).toEqual([200, 403, 403]);
    expect(await statusesWith(forEverybody(...STATEMENTS, deny("GetObject", "docs/private/a")))).toEqual([
      403, 403, 403,
    ]);
  } finally {
    await node.stop();
  }
});

test("a Deny from MinIO never stands in for one that binds everybody", () => {
  const pairs = [
    [ofMinio, ofCask],
    [ofCask, ofMinio],
    [DEFAULTS, ofMinio],
  ] as const;
  expect(pairs.map(([own, other]) => isMarked(strictest("docs", own, other).policy))).toEqual([false, false, true]);
  const guard = new AccessGuard();
  guard.add("docs", [ofCask], ofMinio);
  expect(() => guard.assertKeepsDenials({ bucket: "docs", name: "private/a" } as RestoredObject)).toThrow(
    "only the saved bucket policy",
  );
});

test.each([
  [{ isSet: false, isKnown: true }, [true, false, false, "hint"]],
  [{ isSet: true, isKnown: true }, [true, false, true, true]],
  [{ isSet: false, isKnown: false }, [true, false, "unknown", "unknown"]],
])("with the origin %j, CASK_MINIO_COMPAT=true, false, auto and hint mean %j", (origin, meanings) => {
  expect(([true, false, "auto", "hint"] as const).map((setting) => effectiveCompat(setting, origin))).toEqual(meanings);
});

test("a drive that was taken over ignores upload ACLs even after it has lost its metadata", async () => {
  const folders = new TemporaryFolders();
  const stateFolder = await folders.make();
  await writeTakeover(stateFolder, { state: "done", digest: "", activity: "" });
  const node = await startPolicyNode({ CASK_STATE_DIR: stateFolder });
  try {
    expect((await node.s3(BOSS, "PUT /docs/a", "a", { "x-amz-acl": "public-read" })).status).toBe(200);
    expect((await node.s3(null, "GET /docs/a")).status).toBe(403);
  } finally {
    await node.stop();
    await folders.removeAll();
  }
});

test("the report names each policy that depends on CASK_TRUSTED_PROXIES", () => {
  const policy = forEverybody(allow("GetObject", "docs/*", { IpAddress: { "aws:SourceIp": "10.0.0.0/8" } }));
  const policies = new Map(Object.entries({ office: policy, other: ofCask.policy }));
  expect(
    addressRuleNotes([{ name: "docs", settings: { createdMs: 1, policy } }], { policies, keys: [], notes: [] }),
  ).toEqual([
    expect.stringMatching(/bucket docs .*CASK_TRUSTED_PROXIES/),
    expect.stringMatching(/policy office .*CASK_TRUSTED_PROXIES/),
  ]);
});
