import { ConditionalChanges, type ConditionalChangesOptions } from "../../src/files/agreement/conditional-changes.ts";
import type { FileVersion } from "../../src/files/file-version.ts";
import { stub } from "../support/fakes/stub.ts";

/** `shown`: the ETag of the file on this node. `elsewhere`: that on most nodes, if it differs. */
function setUp({ shown = null as string | null, elsewhere = null as string | null, copies = 3 } = {}) {
  let etag = shown;
  const done: string[] = [];
  const view = { self: "a", nodes: ["a", "b", "c"], leastReplicas: 2, writeQuorum: 1 };
  const timeouts: ((error: Error) => void)[] = [];
  const changes = new ConditionalChanges({
    directory: {
      write: async (...call: string[]) => {
        done.push(call.join(" "));
        return call[1] !== "unknown";
      },
    },
    replication: {
      fetchFrom: async (from: string) => void done.push(`fetch from ${from}`),
      fetchFromMajority: async (others: number) => {
        done.push(`fetch from all but ${others}`);
        etag = elsewhere ?? shown;
      },
      withinLimit: (work: Promise<number>) => Promise.race([work, new Promise((_, reject) => timeouts.push(reject))]),
      spread: async (needed = 1) => ({ copies, needed, failures: [] }),
    },
    current: () => (etag === null ? null : ({ id: `id of ${etag}`, details: { etag } } as unknown as FileVersion)),
    view: () => view,
  } as unknown as ConditionalChangesOptions);
  const decide = (expected: string, id: string | null = "new", from = "a") =>
    changes.decide({ bucket: "docs", name: "a", expected, id, from });
  return { decide, done, timeouts };
}

const ASKED = "fetch from all but 1";

test.each([
  ["absent", null, true],
  ["absent", "1", false],
  ["present", null, false],
  ["present", "1", true],
  ["1", "1", true],
  ["2", "1", false],
])("expects a file that is %s, and there is %s", async (expected, shown, isMade) => {
  const { decide, done } = setUp({ shown });
  if (isMade) expect(await decide(expected)).toBe(3);
  else await expect(decide(expected)).rejects.toMatchObject({ code: "PRECONDITION_FAILED" });
  expect(done).toEqual(isMade ? [ASKED, "publish new"] : [ASKED]);
});

test("decides by what most nodes know, and fetches an upload that another node received", async () => {
  const { decide, done } = setUp({ elsewhere: "1" });
  await expect(decide("absent", "new", "b")).rejects.toThrow('the file has the ETag "1"');
  expect(done).toEqual(["fetch from b", ASKED]);
});

test("deletes a file, and answers a repeated request like the first", async () => {
  const deleting = setUp({ shown: "1" });
  await deleting.decide("1", null);
  expect(deleting.done).toEqual([ASKED, "remove docs a"]);
  const repeated = setUp({ shown: "1" });
  expect(await repeated.decide("absent", "id of 1")).toBe(3);
  expect(repeated.done).toEqual([ASKED]);
});

test("is uncertain if the upload has ended, or if fewer than most nodes noted the change", async () => {
  await expect(setUp().decide("absent", "unknown")).rejects.toMatchObject({ code: "DONT_KNOW" });
  await expect(setUp({ copies: 1 }).decide("absent")).rejects.toMatchObject({ code: "TOO_FEW_COPIES" });
  expect(await setUp({ copies: 2 }).decide("absent")).toBe(2);
});

test("refuses a change only when most nodes know the reason", async () => {
  await expect(setUp({ copies: 1 }).decide("present")).rejects.toMatchObject({ code: "TOO_FEW_COPIES" });
});

test("the first node of a name decides, if it has named files", async () => {
  const change = { bucket: "docs", name: "a", expected: "absent", id: "1" };
  const make = (peer: object) =>
    new ConditionalChanges(
      stub({ view: () => ({ self: "a", order: () => [{ uuid: "b", peer }, { uuid: "a" }] }) }),
    ).make(change);
  const changeFile = jest.fn(async () => 2);
  expect([await make({ member: { changeFile } }), changeFile.mock.calls]).toEqual([2, [[{ ...change, from: "a" }]]]);
  await expect(make({})).rejects.toMatchObject({ code: "NOT_BUILT" });
});

test("does not make a change whose time was up before its turn", async () => {
  const { decide, done, timeouts } = setUp();
  const changes = ["1", "2", "3"].map((id) => decide("absent", id).catch(({ message }) => message));
  timeouts[1]!(new Error("late"));
  expect(await Promise.all(changes)).toEqual([3, "late", 3]);
  expect(done).toEqual([ASKED, "publish 1", ASKED, "publish 3"]);
});
