import { randomBytes } from "node:crypto";
import * as fc from "fast-check";
import { type Key, keyOfBytes } from "../../../src/core/key.ts";
import { BATCH_MAX_COUNT } from "../../../src/core/limits.ts";
import {
  ASKED_MAX_BYTES,
  BATCH_BODY_MAX_BYTES,
  COPIES_MAX_BYTES,
  decodeAsked,
  decodeBatch,
  decodeReplicas,
  encodeAsked,
  encodeBatch,
  encodeReplicas,
  parseOutcomes,
} from "../../../src/dht/peer/batch-protocol.ts";

const itemOf = (bytes: Uint8Array) => ({ key: keyOfBytes(bytes), bytes });

test("decodes what it encoded", async () => {
  const bytes = fc.uint8Array({ maxLength: 200 });
  await fc.assert(
    fc.property(fc.array(bytes, { minLength: 1, maxLength: BATCH_MAX_COUNT }), (blobs) => {
      const decoded = decodeBatch(encodeBatch(blobs.map(itemOf)));
      expect(decoded.map(({ key, bytes: got }) => [key, Buffer.from(got).toString("hex")])).toEqual(
        blobs.map((blob) => [keyOfBytes(blob), Buffer.from(blob).toString("hex")]),
      );
    }),
  );
});

test("rejects a body that is truncated, empty, or has too many blobs", () => {
  const whole = encodeBatch([itemOf(randomBytes(10)), itemOf(randomBytes(0)), itemOf(randomBytes(20))]);
  // after the first and after the second blob, which makes a valid smaller batch
  const ends = new Set([34, 58]);
  for (let end = 0; end < whole.length; end++) {
    const cut = () => decodeBatch(whole.subarray(0, end));
    if (ends.has(end)) expect(cut).not.toThrow();
    else expect(cut).toThrow(expect.objectContaining({ code: "BAD_REQUEST" }));
  }
  const many = encodeBatch(Array.from({ length: BATCH_MAX_COUNT + 1 }, () => itemOf(randomBytes(1))));
  expect(() => decodeBatch(many)).toThrow(/more than 64 blobs/);
});

test("returns a result or an error for each blob, and treats nothing as a replica that is not clearly one", () => {
  const copies = [
    { store: "s", outcome: "stored" },
    { error: { code: "KEY_MISMATCH", message: "no" } },
    { store: "s", outcome: "perhaps" },
    null,
  ];
  const unclear = { error: { code: "", message: "unexpected response" } };
  expect(parseOutcomes({ copies }, 4)).toEqual([copies[0], copies[1], unclear, unclear]);
  for (const wrong of [{}, { copies: "all" }, { copies: copies.slice(1) }]) {
    expect(() => parseOutcomes(wrong, 4)).toThrow(expect.objectContaining({ code: "PEER_FAILED" }));
  }
});

const refused = (code: string) => expect.objectContaining({ code });

describe("batched fetches", () => {
  const keys = Array.from({ length: 3 }, (_, i) => keyOfBytes(Buffer.from([i])));

  test("preserve the requested keys", () => {
    expect(decodeAsked(encodeAsked(keys))).toEqual(keys);
  });

  test("reject a request that is empty, ends within a key, or has too many keys", () => {
    const many = Array.from({ length: BATCH_MAX_COUNT + 1 }, () => keys[0] as Key);
    for (const body of [Buffer.alloc(0), encodeAsked(keys).subarray(1), encodeAsked(many)])
      expect(() => decodeAsked(body)).toThrow(refused("BAD_REQUEST"));
  });

  test("return each replica completely, even an empty one, or not at all", async () => {
    const copy = fc.option(fc.uint8Array({ maxLength: 200 }), { nil: null });
    await fc.assert(
      fc.property(fc.array(copy, { minLength: 1, maxLength: BATCH_MAX_COUNT }), (copies) => {
        const decoded = decodeReplicas(encodeReplicas(copies), copies.length);
        expect(decoded.map((bytes) => bytes && [...bytes])).toEqual(copies.map((bytes) => bytes && [...bytes]));
      }),
    );
  });

  test("reject a response that is truncated, too long, or for another number of keys", () => {
    const whole = encodeReplicas([Buffer.from("one"), null, Buffer.alloc(0)]);
    for (let end = 0; end < whole.length; end++)
      expect(() => decodeReplicas(whole.subarray(0, end), 3)).toThrow(refused("PEER_FAILED"));
    for (const [body, count] of [
      [Buffer.concat([whole, Buffer.alloc(1)]), 3],
      [whole, 2],
      [whole, 4],
    ] as const)
      expect(() => decodeReplicas(body, count)).toThrow(refused("PEER_FAILED"));
  });
});

test("the largest batches fit exactly into the limits for their bodies", () => {
  const item = itemOf(Buffer.alloc(8_192));
  const asked = encodeAsked(Array(64).fill(item.key));
  const bodies = [encodeBatch(Array(64).fill(item)), asked, encodeReplicas(Array(64).fill(Buffer.alloc(16_384)))];
  expect(bodies.map(({ length }) => length)).toEqual([BATCH_BODY_MAX_BYTES, ASKED_MAX_BYTES, COPIES_MAX_BYTES]);
  expect(decodeAsked(asked)).toHaveLength(64);
});
