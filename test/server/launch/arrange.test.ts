import type { KnownMember } from "../../../src/dht/cluster/membership.ts";
import { arrange } from "../../../src/server/launch/layout/arrange.ts";
import type { Drive } from "../../../src/server/launch/layout/drive.ts";
import { stub } from "../../support/fakes/stub.ts";

const ADDRESS = "http://m1:9001";
const FOLDER = "/mnt/disk/data";
const FRESH = { cluster: "c", machine: "m1", quorums: "majority", isSecretGiven: false } as const;
const MOUNTED = { existing: FOLDER, isMountPoint: false, depth: 2 };
const EMPTY: Drive = { folder: FOLDER, stateFolder: "", url: ADDRESS, state: "empty", mount: MOUNTED };
const MEMBER = stub<KnownMember>({
  uuid: "old",
  baseUrl: ADDRESS,
  store: "s",
  machine: "m1",
  mountDepth: 2,
  bindDepth: 1,
});

function verdictOf(drives: Drive[], member = MEMBER): string | undefined {
  const [verdict] = arrange({
    drives,
    address: ADDRESS,
    members: [member],
    fresh: FRESH,
    newName: () => "new",
  }).verdicts;
  return verdict?.node ?? verdict?.problem;
}

function used(node: string, address: string, slots: string[]): Drive {
  const drives = slots.map((name) => ({
    node: name,
    path: name === "old" ? FOLDER : "/other",
    mountDepth: 2,
    bindDepth: 1,
  }));
  return {
    ...EMPTY,
    folder: "/other",
    state: "used",
    node,
    store: `of ${node}`,
    record: { node, revision: 1, layout: { ...FRESH, address, drives } },
  };
}

describe.each([
  ["another drive", [used("sibling", ADDRESS, ["old", "sibling"])]],
  ["only the cluster", []],
])("in a slot that %s remembers", (_who, others) => {
  test.each<[string, Partial<Drive>, RegExp]>([
    ["a new drive is rebuilt", {}, /^old$/],
    ["a new drive gets its data folder", { mount: { existing: "/mnt/disk", isMountPoint: true, depth: 2 } }, /^old$/],
    ["a folder on the root file system is refused", { mount: { ...MOUNTED, depth: 0 } }, /not mounted/],
    ["a folder on the file system above is refused", { mount: { ...MOUNTED, depth: 1 } }, /not mounted/],
    [
      "no folder is made on the file system above",
      { mount: { existing: "/mnt", isMountPoint: true, depth: 1 } },
      /missing/,
    ],
    ["a container's new drive is rebuilt", { mount: { ...MOUNTED, isMountPoint: true, bindDepth: 1 } }, /^old$/],
    [
      "a bare folder of a container's host is refused",
      { mount: { ...MOUNTED, isMountPoint: true, bindDepth: 3 } },
      /not mounted/,
    ],
    ["the operator may confirm any folder", { mount: { ...MOUNTED, depth: 0 }, isConfirmed: true }, /^old$/],
  ])("%s", (_what, drive, expected) => {
    expect(verdictOf([{ ...EMPTY, ...drive }, ...others])).toMatch(expected);
  });
});

test("an empty drive does not take the name of one that has moved to another machine", () => {
  const moved = { ...MEMBER, baseUrl: "http://m2:9003", machine: "m2" };
  expect(verdictOf([EMPTY, used("sibling", ADDRESS, ["old", "sibling"])], moved)).toBe("new");
});

test("a renamed machine keeps its names, unless a replacement at its former address has taken them", () => {
  const drive = used("old", "http://m0:9001", ["old"]);
  const baseUrl = "http://m0:9001";
  expect(verdictOf([drive], { ...MEMBER, baseUrl, store: "of old" })).toBe("old");
  expect(verdictOf([drive], { ...MEMBER, baseUrl, store: "of the replacement" })).toBe("new");
});

test("a drive gets a new name if a different drive of another machine runs under its name", () => {
  const drive = used("old", ADDRESS, ["old"]);
  const holder = { ...MEMBER, baseUrl: "http://m2:9002", machine: "m2" };
  expect(verdictOf([drive], holder)).toBe("new");
  expect(verdictOf([drive], { ...holder, store: "of old" })).toBe("old");
});
