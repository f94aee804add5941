import { totalmem } from "node:os";
import { MIB } from "../../src/core/limits.ts";
import { machineBudget } from "../../src/core/memory/budget.ts";
import { containerRoomBytes } from "../../src/core/memory/container.ts";

const V1 = "4:memory:/task/cask\n0::/";
const V2 = "0::/task/cask";
const V1_NO_LIMIT = "9223372036854771712";
const LOW = 100 * MIB;
const LIMIT = 200 * MIB;
const HIGH = 400 * MIB;

/** `files` has paths below /sys/fs/cgroup. */
function reader(memberships: string, files: Record<string, string | number>) {
  return (path: string) => {
    if (path === "/proc/self/cgroup") return memberships;
    const content = files[path.replace("/sys/fs/cgroup/", "")];
    return content === undefined ? "" : `${content}\n`;
  };
}

test.each([
  [
    "not the reservation in v1",
    V1,
    { "memory/task/cask/memory.limit_in_bytes": LIMIT, "memory/task/cask/memory.soft_limit_in_bytes": LOW },
  ],
  [
    "a parent's limit in v1",
    V1,
    { "memory/task/memory.limit_in_bytes": LIMIT, "memory/task/cask/memory.limit_in_bytes": V1_NO_LIMIT },
  ],
  [
    "the limit of a parent that a container can't see in v1",
    V1,
    { "memory/memory.stat": `hierarchical_memory_limit ${LIMIT}`, "memory/memory.limit_in_bytes": HIGH },
  ],
  ["not the reservation in v2", V2, { "task/cask/memory.max": LIMIT, "task/cask/memory.low": LOW }],
  ["a parent's limit in v2", V2, { "task/memory.max": LIMIT, "task/cask/memory.max": HIGH }],
  ["the throttling limit in v2", V2, { "task/cask/memory.high": LIMIT, "task/cask/memory.max": "max" }],
  ["the limit at the root of a cgroup namespace", "0::/", { "memory.max": LIMIT }],
])("the budget is %s", (_what, memberships, files) => {
  const [decisiveFile] = Object.keys(files);
  expect(machineBudget(undefined, reader(memberships, files))).toEqual({
    bytes: LIMIT,
    source: `the cgroup limit in /sys/fs/cgroup/${decisiveFile}`,
  });
});

test.each([
  ["without cgroups", "", {}],
  ["without a limit in v1", V1, { "memory/memory.limit_in_bytes": V1_NO_LIMIT }],
  ["without a limit in v2", V2, { "memory.max": "max" }],
  ["under a higher limit", V2, { "memory.max": 2 * totalmem() }],
])("%s, the budget is the machine's memory", (_what, memberships, files) => {
  const budget = machineBudget(undefined, reader(memberships, files));
  expect(budget).toEqual({ bytes: totalmem(), source: "the machine's memory" });
});

test("CASK_MEMORY wins over the container's limit", () => {
  expect(machineBudget(HIGH, reader(V2, { "memory.max": LIMIT }))).toEqual({ bytes: HIGH, source: "CASK_MEMORY" });
});

test.each([
  [
    "leaves the page cache out in v1",
    V1,
    { "memory/memory.limit_in_bytes": LIMIT, "memory/memory.stat": `total_cache ${90 * MIB}\ntotal_rss ${LOW}` },
    80,
  ],
  [
    "counts socket buffers, but not the page cache in v2",
    V2,
    { "task/cask/memory.max": LIMIT, "task/cask/memory.stat": `anon ${LOW}\nfile ${60 * MIB}\nsock ${30 * MIB}` },
    50,
  ],
  [
    "counts what other groups use of a parent's limit",
    V2,
    {
      "task/cask/memory.max": LIMIT,
      "task/cask/memory.stat": `anon ${LOW}`,
      "task/memory.max": HIGH,
      "task/memory.stat": `anon ${370 * MIB}`,
    },
    10,
  ],
  ["is infinite except on Linux", "", {}, Number.POSITIVE_INFINITY],
])("the container's room %s", (_what, memberships, files, roomMib) => {
  expect(containerRoomBytes(reader(memberships, files))).toBe(roomMib * MIB);
});
