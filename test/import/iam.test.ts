import { buffer } from "node:stream/consumers";
import { makeZip } from "client-zip";
import type { SourceConnection } from "../../src/import/source/connection.ts";
import { readIamExport } from "../../src/import/source/iam.ts";
import { stub } from "../support/fakes/stub.ts";

const FILES = ["policies", "users", "groups", "svcaccts", "user_mappings", "group_mappings"];

async function exportOf(contents: Record<string, object>) {
  const files = FILES.map((name) => ({ name: `iam-assets/${name}.json`, input: JSON.stringify(contents[name] ?? {}) }));
  const body = await buffer(makeZip(files));
  return readIamExport(stub<SourceConnection>({ read: async () => ({ headers: {}, body }) }));
}

test("a service account without claims is set apart, and keeps no user out", async () => {
  const user = { secretKey: "a-long-secret", status: "enabled" };
  const { files, incompleteAccounts } = await exportOf({
    users: { shop: user },
    svcaccts: { older: { ...user, parent: "shop", claims: null } },
  });
  expect([...files.users.keys()]).toEqual(["shop"]);
  expect([...files.accounts.keys()]).toEqual([]);
  expect(incompleteAccounts).toEqual(["older"]);
});
