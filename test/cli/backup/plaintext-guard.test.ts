import promises from "node:fs/promises";
import { KEY_PATH } from "../../../src/cli/backup/encryption/key-file.ts";
import { assertMayBePlaintext } from "../../../src/cli/backup/encryption/plaintext-guard.ts";
import { PlaintextTarget } from "../../../src/cli/backup/encryption/plaintext-target.ts";
import { SUFFIX } from "../../../src/cli/backup/encryption/target-key.ts";
import { snapshotName, snapshotPath } from "../../../src/cli/backup/snapshot.ts";
import { MemoryTarget } from "../../support/backup/memory-target.ts";
import { stub } from "../../support/fakes/stub.ts";

const ENCRYPTED = "s3://backups/cask at http://127.0.0.1:9000";
const AT_OTHER_ADDRESSES = ["s3://backups/cask at http://localhost:9000", "s3://backups/cask"];

afterEach(() => jest.restoreAllMocks());

interface Attempt {
  readonly label: string;
  readonly hasSeenKey: boolean;
  /** The only file in the target. */
  readonly path?: string;
}

function check({ label, hasSeenKey, path }: Attempt): Promise<void> {
  const stored = new MemoryTarget();
  if (path !== undefined) stored.files.set(path, Buffer.alloc(0));
  return assertMayBePlaintext(new PlaintextTarget(stored), label, { target: ENCRYPTED, hasSeenKey });
}

describe.each(AT_OTHER_ADDRESSES)("the namesake %s", (label) => {
  test("is refused while the cluster does not see its key file", async () => {
    await expect(check({ label, hasSeenKey: false })).rejects.toThrow(/cluster encrypts.*can't tell the two apart/);
  });

  test("is accepted if it lacks the key file that the cluster sees", async () => {
    await expect(check({ label, hasSeenKey: true })).resolves.toBeUndefined();
  });

  test("is refused if it has a key file", async () => {
    await expect(check({ label, hasSeenKey: true, path: KEY_PATH })).rejects.toThrow("is encrypted");
  });

  test("is refused if it has encrypted snapshots, and has just lost its key file", async () => {
    const path = snapshotPath(snapshotName(0)) + SUFFIX;
    await expect(check({ label, hasSeenKey: true, path })).rejects.toThrow("is encrypted");
  });

  test("is accepted if it has a plaintext backup", async () => {
    await expect(check({ label, hasSeenKey: false, path: snapshotPath(snapshotName(0)) })).resolves.toBeUndefined();
  });
});

test("the cluster's own name for its target is refused, even if that was emptied after the last round", async () => {
  await expect(check({ label: ENCRYPTED, hasSeenKey: true })).rejects.toThrow("cluster encrypts");
});

test("another prefix is accepted while the cluster does not see its key file", async () => {
  const label = "s3://backups/second at http://127.0.0.1:9000";
  await expect(check({ label, hasSeenKey: false })).resolves.toBeUndefined();
});

test("another mount of the cluster's folder is refused, and another disk is not", async () => {
  const devices: Record<string, bigint> = { "/mnt/disk": 1n, "/srv/bound": 1n, "/mnt/other": 2n };
  jest.spyOn(promises, "stat").mockImplementation(async (path) => {
    const dev = devices[String(path)];
    if (dev === undefined) throw new Error("no such folder");
    return stub({ dev, ino: 2n });
  });
  const encrypted = { target: "/mnt/disk/cask", hasSeenKey: false };
  const checkFolder = (label: string) =>
    assertMayBePlaintext(new PlaintextTarget(new MemoryTarget()), label, encrypted);
  await expect(checkFolder("/srv/bound/cask")).rejects.toThrow("cluster encrypts");
  await expect(checkFolder("/mnt/other/cask")).resolves.toBeUndefined();
});
