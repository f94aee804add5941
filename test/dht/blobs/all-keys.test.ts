import { CaskError } from "../../../src/core/errors.ts";
import { type Key, keyOfHex } from "../../../src/core/key.ts";
import { isInRange, type KeyRange, WHOLE_RANGE } from "../../../src/core/key-range.ts";
import { allKeys } from "../../../src/dht/blobs/all-keys.ts";
import type { Peer } from "../../../src/dht/peer/peer.ts";
import { stub } from "../../support/fakes/stub.ts";
import { type ViewOptions, viewOf } from "../../support/fakes/views.ts";

const PAGE_COUNT = 3;
const keyOf = (number: number): Key => keyOfHex(number.toString(16).padStart(40, "0"));

/** A node with these keys. `failsAfter`: responses until it is down. */
function peer(uuid: string, numbers: readonly number[], failsAfter = Number.POSITIVE_INFINITY): Peer {
  let responses = 0;
  const keysIn = async (range: KeyRange) => {
    if (++responses > failsAfter) throw new CaskError("PEER_FAILED", "connection refused");
    const keys = numbers.map(keyOf).filter((key) => isInRange(key, range));
    return { keys: keys.slice(0, PAGE_COUNT), more: keys.length > PAGE_COUNT };
  };
  return { uuid, keysIn } as unknown as Peer;
}

async function listed(options: ViewOptions): Promise<number[]> {
  const found: number[] = [];
  for await (const keys of allKeys(viewOf(options), new AbortController().signal)) {
    found.push(...keys.map((key) => Number.parseInt(key.slice(5), 16)));
  }
  return found;
}

test("returns the keys of all nodes once and in order", async () => {
  const peers = [peer("a", [1, 2, 3, 4, 5, 6, 7]), peer("b", [2, 8, 9, 10, 11]), peer("c", [])];
  expect(await listed({ peers })).toEqual([1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11]);
  expect(await listed({ peers: [peer("a", [])] })).toEqual([]);
});

test("fails only if so many nodes do not respond that a blob may be missing", async () => {
  const whole = peer("a", [1, 2, 3, 4, 5]);
  const peers = [whole, peer("b", [1, 2, 3, 4, 5]), peer("c", [], 1)];
  expect(await listed({ peers, leastReplicas: 2 })).toEqual([1, 2, 3, 4, 5]);
  const refused =
    "blobs may be missing, because too few nodes responded: http://b: it is down; http://c: connection refused";
  await expect(listed({ peers, leastReplicas: 2, dead: ["b"] })).rejects.toThrow(refused);
  await expect(listed({ peers: [whole], leastReplicas: 1, unaware: ["a"] })).rejects.toThrow("its disk was replaced");
});

test("returns all reachable blobs before it reports that some may be missing", async () => {
  const view = viewOf({ peers: [peer("a", [1, 2, 3, 4, 5]), peer("b", [6])], leastReplicas: 1, dead: ["b"] });
  const found: Key[] = [];
  const list = async () => {
    for await (const keys of allKeys(view, new AbortController().signal)) found.push(...keys);
  };
  await expect(list()).rejects.toMatchObject({ code: "DONT_KNOW" });
  expect(found).toEqual([1, 2, 3, 4, 5].map(keyOf));
});

test("asks a failed node only once, and does not blame it for an abort", async () => {
  const keysIn = jest.fn().mockRejectedValue(new Error("down"));
  const peers = [peer("a", [1, 2, 3, 4]), stub<Peer>({ uuid: "b", keysIn })];
  expect(await listed({ peers })).toEqual([1, 2, 3, 4]);
  expect(keysIn.mock.calls).toEqual([[WHOLE_RANGE, expect.any(AbortSignal)]]);
  await expect(allKeys(viewOf({ peers }), AbortSignal.abort("gone")).next()).rejects.toBe("gone");
  expect(await listed({ peers: [peer("a", [])], leastReplicas: 0 })).toEqual([]);
});
