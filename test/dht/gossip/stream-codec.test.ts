import * as fc from "fast-check";
import { deriveGossipKey, encrypt, Keyring } from "../../../src/dht/gossip/wire/encryption.ts";
import { encodeStreamMessage } from "../../../src/dht/gossip/wire/message-codec.ts";
import type { PushNodeState, PushPull, StreamMessage } from "../../../src/dht/gossip/wire/messages.ts";
import {
  encodeStream,
  STREAM_MESSAGE_MAX_BYTES,
  STREAM_NODES_MAX_COUNT,
  StreamReader,
} from "../../../src/dht/gossip/wire/stream-codec.ts";
import { SeededRandom } from "../../support/fakes/seeded-random.ts";
import { dialerMessages, listenerMessages } from "../../support/gossip/gossip-arbitraries.ts";
import {
  hex,
  isSupported,
  keyringOf,
  nonceOf,
  type StreamSide,
  streamMessageOf,
  VECTORS,
} from "../../support/gossip/gossip-vectors.ts";
import { compress } from "../../support/gossip/lzw-encoder.ts";

const random = new SeededRandom(1);
const KEYRING = new Keyring([deriveGossipKey("a")]);
const refusing = (reason: string) => expect.objectContaining({ name: "Refused", reason });

type Role = "dialer" | "listener";
const OTHER = { dialer: "listener", listener: "dialer" } as const;

/**
 * One side of every vector, with its author and the keyring of the connection.
 */
const supported = VECTORS.streams.filter(({ fromDialer }) => isSupported(fromDialer));
const sides = supported.flatMap(({ name, fromDialer, fromListener }) =>
  ([["dialer", fromDialer] as const, ["listener", fromListener] as const] satisfies [Role, StreamSide][])
    .filter(([, side]) => side.hex !== "")
    .map(([role, side]) => [`${name}, ${role}`, role, side, keyringOf(side)] as const),
);

describe("a stream has the same encoding as in Go:", () => {
  test.each(sides)("decodes %s", (_name, writer, side, keyring) => {
    const expected = streamMessageOf(side);
    const bytes = hex(side.hex);
    expect(new StreamReader(keyring, OTHER[writer]).push(bytes)).toEqual(expected);
    expect(inPieces(new StreamReader(keyring, OTHER[writer]), bytes, () => 1)).toEqual([expected]);
    expect(
      inPieces(new StreamReader(keyring, OTHER[writer]), bytes, () => 1 + Math.floor(random.next() * 100)),
    ).toEqual([expected]);
  });

  // Cask nodes never compress.
  const written = sides.filter(([, , side]) => !side.compressed);
  test.each(written)("encodes %s", (_name, _writer, side, keyring) => {
    const bytes = encodeStream(keyring, streamMessageOf(side), nonceOf(side.encryption));
    expect(bytes.toString("hex")).toBe(side.hex);
  });

  const failing = VECTORS.streams.filter(({ dialerError }) => dialerError);
  test.each(failing.map((vector) => [vector.name, vector] as const))("%s", (_name, vector) => {
    const key = vector.name.endsWith("wrong key") ? new Keyring([new Uint8Array(32)]) : null;
    const listener = keyringOf(vector.fromListener) ?? key;
    const dialer = keyringOf(vector.fromDialer);
    expect(() => new StreamReader(dialer, "dialer").push(hex(vector.fromListener.hex))).toThrow(vector.dialerError);
    const [log] = vector.listenerLog ?? [];
    const said = /failed to receive: (.*) from=/.exec(log ?? "")?.[1];
    expect(() => new StreamReader(listener, "listener").push(hex(vector.fromDialer.hex))).toThrow(said);
  });
});

const keyrings = fc.constantFrom(null, KEYRING, new Keyring([new Uint8Array(16)]));

describe("an encoded stream", () => {
  test.each([
    ["dialer" as const, dialerMessages],
    ["listener" as const, listenerMessages],
  ])("of the %s is decoded with any key, in chunks of any size", async (role, messages) => {
    await fc.assert(
      fc.property(keyrings, messages, fc.integer({ min: 1, max: 500 }), (keyring, message, size) => {
        const bytes = encodeStream(keyring, message, random);
        expect(inPieces(new StreamReader(keyring, OTHER[role]), bytes, () => size)).toEqual([message]);
      }),
    );
  });

  test("is rejected with another key", async () => {
    await fc.assert(
      fc.property(keyrings, keyrings, dialerMessages, (from, to, message) => {
        const bytes = encodeStream(from, message, random);
        if (from !== to)
          expect(() => new StreamReader(to, "listener").push(bytes)).toThrow(
            expect.objectContaining({ name: "Refused" }),
          );
      }),
    );
  });

  test("is rejected if it is encrypted and a single bit changed", async () => {
    await fc.assert(
      fc.property(dialerMessages, fc.nat(), fc.nat(7), (message, at, bit) => {
        const bytes = encodeStream(KEYRING, message, random);
        const index = at % bytes.length;
        bytes[index] = (bytes[index] as number) ^ (1 << bit);
        expect(readOrRefused(bytes)).toBeNull();
      }),
    );
  });
});

test("ignores data after the message, and decodes nothing after it rejected a stream", () => {
  const reader = new StreamReader(null, "listener");
  expect(reader.push(hex("0081a55365714e6f07ffffff"))).toEqual({ type: "ping", seqNo: 7, node: "" });
  expect(reader.push(hex("ff"))).toBeNull();
  const refused = new StreamReader(null, "listener");
  expect(() => refused.push(hex("ff"))).toThrow(refusing("type"));
  expect(refused.push(hex("0080"))).toBeNull();
});

test.each([
  ["listener", { type: "ack", seqNo: 1, payload: null }],
  ["listener", { type: "error", error: "x" }],
  ["dialer", { type: "ping", seqNo: 1, node: "" }],
  ["dialer", { type: "user", bytes: new Uint8Array() }],
] as const)("a %s rejects %p", (role, message) => {
  const bytes = encodeStreamMessage(message);
  expect(() => new StreamReader(null, role).push(bytes)).toThrow(refusing("type"));
});

test("skips a member with an unknown state, as Go does", () => {
  const vector = VECTORS.malformed.find(({ name }) => name === "push/pull, state 7");
  const read = new StreamReader(null, "listener").push(hex(vector?.hex ?? ""));
  expect(read).toMatchObject({ type: "pushPull", nodes: [] });
});

describe("the decoder", () => {
  const push = (bytes: Uint8Array, keyring: Keyring | null = null) => new StreamReader(keyring, "listener").push(bytes);
  const header = (nodes: string, userState: string) =>
    hex(`0682a54e6f646573${nodes}ac5573657253746174654c656e${userState}`);
  const node: PushNodeState = { name: "n", addr: null, port: 1, meta: null, incarnation: 1, state: "alive", vsn: null };

  test.each([
    ["-1 nodes", "ff", "00"],
    ["2^31 nodes", "d30000000080000000", "00"],
    ["2^62 nodes", "d34000000000000000", "00"],
    ["2^64 - 1 nodes", "cfffffffffffffffff", "00"],
    ["4,001 nodes", "cd0fa1", "00"],
    ["-1 bytes of user state", "00", "ff"],
    ["2^62 bytes of user state", "00", "d34000000000000000"],
    ["256 KiB and 1 byte of user state", "00", "ce00040001"],
  ])("rejects %s as soon as it has read the header", (_name, nodes, userState) => {
    expect(() => push(header(nodes, userState))).toThrow(refusing("limit"));
  });

  test("accepts 4,000 nodes", () => {
    const nodes = Array<PushNodeState>(STREAM_NODES_MAX_COUNT).fill(node);
    const message: PushPull = { type: "pushPull", join: true, nodes, userState: new Uint8Array() };
    for (const keyring of [null, KEYRING])
      expect(push(encodeStream(keyring, message, random), keyring)).toEqual(message);
  });

  test.each([
    ["a string of 64 KiB in a node", "0681a54e6f6465730181a44d657461db00010000"],
    ["2^32-1 unknown values", "0681a178ddffffffff"],
    ["2^32-1 keys", "06dfffffffff"],
    ["an extension of 2^32-1 bytes", "0681a178c9ffffffff00"],
    ["compressed data of 2^32-1 bytes", "0981a3427566c6ffffffff"],
  ])("rejects %s as soon as it has read the length", (_name, bytes) => {
    expect(() => push(hex(bytes))).toThrow(refusing("limit"));
  });

  test.each([
    ["without data", "00000000", "short"],
    ["shorter than the overhead", "0000001c", "short"],
    ["of 2^32-1 bytes", "ffffffff", "limit"],
    ["of 20 MiB", "01400000", "limit"],
  ])("rejects an encrypted message %s", (_name, length, reason) => {
    expect(() => push(hex(`0a${length}`), KEYRING)).toThrow(refusing(reason));
  });

  test("rejects an empty encrypted message, which crashes a Go process", () => {
    const head = hex("0a0000001d");
    const bytes = Buffer.concat([head, encrypt(KEYRING, new Uint8Array(), head, random)]);
    expect(() => push(bytes, KEYRING)).toThrow(refusing("short"));
  });

  test("rejects an empty compressed message, which crashes a Go process", () => {
    expect(() => push(compress(new Uint8Array()))).toThrow(refusing("short"));
  });

  test("limits decompressed messages to the same length as uncompressed ones", () => {
    expect(() => push(compress(new Uint8Array(STREAM_MESSAGE_MAX_BYTES + 1)))).toThrow(refusing("limit"));
    const cut = encodeStreamMessage({ type: "user", bytes: new Uint8Array(100) }).subarray(0, 100);
    expect(() => push(compress(cut))).toThrow(refusing("short"));
  });

  test("accepts no more data from a sender than one message can have", () => {
    const reader = new StreamReader(null, "listener");
    const head = header("cd0fa0", "00");
    const state = encodeStreamMessage({
      type: "pushPull",
      join: false,
      nodes: [{ ...node, meta: new Uint8Array(60_000) }],
      userState: new Uint8Array(),
    });
    const one = state.subarray(
      encodeStreamMessage({ type: "pushPull", join: false, nodes: [], userState: new Uint8Array() }).length,
    );
    reader.push(head);
    expect(() => {
      for (let i = 0; i < 100; i++) reader.push(one);
    }).toThrow(refusing("limit"));
  });

  test("uses little CPU time for a sender of single bytes", () => {
    const values = Buffer.concat([hex("0681a178dcf000"), Buffer.alloc(61_440, 1)]);
    const reader = new StreamReader(null, "listener");
    const before = process.cpuUsage();
    for (const byte of values) reader.push(Uint8Array.of(byte));
    // CPU time does not grow while other programs have the cores.
    const usedMs = process.cpuUsage(before).user / 1_000;
    expect(usedMs).toBeLessThan(2_000);
  });
});

function inPieces(reader: StreamReader, bytes: Uint8Array, size: () => number): StreamMessage[] {
  const messages: StreamMessage[] = [];
  for (let at = 0; at < bytes.length;) {
    const end = at + size();
    const message = reader.push(bytes.subarray(at, end));
    if (message) messages.push(message);
    at = end;
  }
  return messages;
}

function readOrRefused(bytes: Uint8Array): StreamMessage | null {
  try {
    return new StreamReader(KEYRING, "listener").push(bytes);
  } catch (error) {
    expect(error).toMatchObject({ name: "Refused" });
    return null;
  }
}

test("waits for an encrypted message of 2 MiB, but not for a longer one", () => {
  expect(new StreamReader(KEYRING, "listener").push(hex("0a0020001d"))).toBeNull();
  expect(() => new StreamReader(KEYRING, "listener").push(hex("0a0020001e"))).toThrow(refusing("limit"));
});

test("takes all bytes of the longest stream, and not one more", () => {
  const push = (bytes: number) => new StreamReader(null, "listener").push(Buffer.concat([hex("0080")], bytes));
  expect(push(2_097_186)).toEqual({ type: "ping", seqNo: 0, node: "" });
  expect(() => push(2_097_187)).toThrow(refusing("limit"));
});

test("waits for compressed data that is longer than other values may be", () => {
  expect(new StreamReader(null, "listener").push(hex("0981a3427566c600020000"))).toBeNull();
});
