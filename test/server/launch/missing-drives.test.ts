import {
  existsSync,
  mkdirSync,
  readdirSync,
  realpathSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { loadConfig } from "../../../src/config/config.ts";
import { rememberMount } from "../../../src/config/expected-mounts.ts";
import { assertSafeFolders } from "../../../src/config/node-folders.ts";
import { TransientRefusal } from "../../../src/config/transient-refusal.ts";
import type { MountEntry } from "../../../src/core/system/mount-table.ts";
import { planLocalNodes } from "../../../src/server/launch/start-plan.ts";
import { opened } from "../../support/machines/opened.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const ROOT: MountEntry = { mountPoint: "/", source: "root", type: "ext4", bindDepth: 0 };

/** Real mounts need root, so these tests play a host that has one mount, which holds every folder. */
const mockHost = { mount: ROOT, fstab: [] as string[], home: "" };
jest.mock("../../../src/core/system/mount-table.ts", () => ({
  mountEntryOf: () => mockHost.mount,
  mountPointsOfFstab: () => mockHost.fstab,
}));
jest.mock("node:os", () => ({ ...jest.requireActual("node:os"), homedir: () => mockHost.home }));

const folders = new TemporaryFolders();
let top: string;
let drive: string;
beforeEach(async () => {
  top = realpathSync(await folders.make());
  drive = join(top, "drive");
  mkdirSync(drive);
  Object.assign(mockHost, { mount: ROOT, fstab: [], home: join(top, "home") });
});
afterAll(() => folders.removeAll());

function mount(more: Partial<MountEntry> = {}): void {
  mockHost.mount = { ...ROOT, mountPoint: drive, ...more };
}

function unmount(): void {
  mockHost.mount = ROOT;
  renameSync(drive, join(top, "unmounted"));
  mkdirSync(drive);
}

const plainNode = (env: Record<string, string>) => assertSafeFolders(loadConfig(env).config);

const WAYS: Record<string, (folder: string) => Promise<unknown>> = {
  "cask server": (folder) => opened([folder]),
  "cask server with several drives": (folder) => opened([join(folder, "d{1...3}")]),
  "cask server with its state there": (folder) => opened([join(top, "other")], { CASK_STATE_DIR: folder }),
  "cask server with its blobs there": (folder) =>
    opened([join(top, "other")], { CASK_DISK_BACKEND_ROOT: folder, CASK_STATE_DIR: join(top, "state") }),
  "cask start": (folder) => planLocalNodes([folder], {}),
  "a plain node": (folder) => plainNode({ CASK_DISK_BACKEND_ROOT: folder }),
  "a plain node with its state there": (folder) => plainNode({ CASK_BACKEND: "memory", CASK_STATE_DIR: folder }),
};

async function expectUnmounted(start: Promise<unknown>): Promise<void> {
  await expect(start).rejects.toBeInstanceOf(TransientRefusal);
  await expect(start).rejects.toThrow(/is not mounted.*cask-rebuild/);
}

describe.each(Object.entries(WAYS))("%s", (_way, start) => {
  test("writes nothing below a mount point of /etc/fstab that is not mounted", async () => {
    mockHost.fstab = [drive];
    await expectUnmounted(start(join(drive, "data")));
    expect(readdirSync(drive)).toEqual([]);
    mount();
    await start(join(drive, "data"));
  });

  test("writes nothing below a mount point on which a node has run", async () => {
    mount();
    await rememberMount(drive);
    unmount();
    await expectUnmounted(start(drive));
    expect(readdirSync(drive)).toEqual([]);
  });
});

test("a mount point that /etc/fstab names through a symbolic link is noticed", async () => {
  symlinkSync(drive, join(top, "link"));
  mockHost.fstab = [join(top, "link")];
  await expectUnmounted(plainNode({ CASK_DISK_BACKEND_ROOT: drive }));
  mount();
  await plainNode({ CASK_DISK_BACKEND_ROOT: drive });
});

test("a node whose folder on a mounted drive was deleted starts empty", async () => {
  const folder = join(drive, "trial");
  mount();
  await opened([folder]);
  await rememberMount(folder);
  rmSync(folder, { recursive: true });
  expect((await opened([folder])).nodes[0]?.problem).toBe("");
});

test("a folder beside a missing drive starts, although its name begins alike", async () => {
  mockHost.fstab = [drive];
  expect((await opened([`${drive}2`])).nodes[0]?.problem).toBe("");
});

test("the data that an earlier start has left on the bare mount point does not pass for the drive", async () => {
  await opened([drive]);
  mockHost.fstab = [drive];
  await expectUnmounted(opened([drive]));
});

test("a container refuses the bare mount point of its host", async () => {
  mount();
  await rememberMount(drive);
  mount({ bindDepth: 2 });
  await expectUnmounted(opened([drive]));
});

test("a marker overrules the note of a mount for good, and is removed", async () => {
  mount();
  await rememberMount(drive);
  unmount();
  writeFileSync(join(drive, "cask-rebuild"), "");
  const first = await opened([drive]);
  expect(readdirSync(drive)).toEqual([".cask"]);
  expect((await opened([drive])).names).toEqual(first.names);
});

test("a marker beside data that was moved off its drive is removed too", async () => {
  mount();
  const first = await opened([drive]);
  await rememberMount(drive);
  mockHost.mount = ROOT;
  writeFileSync(join(drive, "cask-rebuild"), "");
  expect((await opened([drive])).names).toEqual(first.names);
  expect(readdirSync(drive)).toEqual([".cask"]);
});

test("a marker overrules /etc/fstab at each start", async () => {
  mockHost.fstab = [drive];
  writeFileSync(join(drive, "cask-rebuild"), "");
  const first = await opened([drive]);
  expect((await opened([drive])).names).toEqual(first.names);
});

test("a node runs without a home folder that it can write to", async () => {
  writeFileSync(mockHost.home, "");
  mount();
  await expect(rememberMount(drive)).resolves.toBeUndefined();
  await expect(plainNode({ CASK_DISK_BACKEND_ROOT: drive })).resolves.toBeUndefined();
});

describe("on a network share", () => {
  test.each(["cask server", "cask server with several drives", "cask start", "a plain node"])(
    "%s creates no metadata database",
    async (way) => {
      mount({ type: "nfs4" });
      await expect(WAYS[way]?.(drive)).rejects.toThrow(/would be on NFS.*CASK_STATE_DIR/);
      expect(existsSync(join(drive, ".cask"))).toBe(false);
    },
  );

  test("a database of an earlier release still opens", async () => {
    writeFileSync(join(drive, "files.sqlite"), "");
    mount({ type: "nfs4" });
    await expect(plainNode({ CASK_DISK_BACKEND_ROOT: drive })).resolves.toBeUndefined();
  });
});
