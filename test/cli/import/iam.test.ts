import { buffer } from "node:stream/consumers";
import { makeZip } from "client-zip";
import { type SourceConnection, SourceError, type SourceRequest } from "../../../src/cli/import/source/connection.ts";
import { readIamExport } from "../../../src/cli/import/source/iam.ts";
import { stub } from "../../support/fakes/stub.ts";

const FILES = ["policies", "users", "groups", "svcaccts", "user_mappings", "group_mappings"];

async function exportOf(contents: Record<string, object>, damage?: (archive: Buffer) => void) {
  const files = FILES.map((name) => ({ name: `iam-assets/${name}.json`, input: JSON.stringify(contents[name] ?? {}) }));
  const body = await buffer(makeZip(files));
  damage?.(body);
  const read = async ({ path }: SourceRequest) => {
    if (!path.endsWith("export-iam")) throw new SourceError("the source answered 403", 403);
    return { headers: {}, body };
  };
  return readIamExport(stub<SourceConnection>({ read }));
}

test("a service account whose limits are unknown is set apart, and keeps no user out", async () => {
  const user = { secretKey: "a-long-secret", status: "enabled" };
  const { files, unreadableAccounts } = await exportOf({
    users: { shop: user },
    svcaccts: { older: { ...user, parent: "shop", claims: null } },
  });
  expect([...files.users.keys()]).toEqual(["shop"]);
  expect([...files.accounts.keys()]).toEqual([]);
  expect([...unreadableAccounts.keys()]).toEqual(["older"]);
});

test("an export whose content does not match its checksum is refused", async () => {
  const users = { shop: { secretKey: "a-long-secret", status: "enabled" } };
  const damage = (archive: Buffer) => void archive.write("b", archive.indexOf("a-long-secret"));
  await expect(exportOf({ users }, damage)).rejects.toThrow(/CRC/);
});
