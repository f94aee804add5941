import * as fc from "fast-check";
import { readStruct, STRUCTS, type StructLayout } from "../../../src/dht/gossip/codec/structs.ts";
import { decodeMessage, encodeMessage, encodeStreamMessage } from "../../../src/dht/gossip/wire/message-codec.ts";
import type { PacketMessage, PushNodeState, PushPull } from "../../../src/dht/gossip/wire/messages.ts";
import { packetMessages } from "../../support/gossip/gossip-arbitraries.ts";
import { type Fields, hex, messageOf, nodeStateOf, VECTORS } from "../../support/gossip/gossip-vectors.ts";

/** `decodeMessage` rejects wrappers and messages that only occur in streams. */
const NOT_IN_PACKETS = ["error response", "compress wrapper"];

describe("a message has the same encoding as in Go:", () => {
  const own = VECTORS.messages.filter(({ name }) => name !== "compress wrapper");

  test.each(own.map((vector) => [vector.name, vector] as const))(
    "encodes %s",
    (_name, { type, fields, hex: bytes }) => {
      expect(encodeMessage(messageOf(type, fields)).toString("hex")).toBe(bytes);
    },
  );

  const read = VECTORS.messages.filter(({ name }) => !NOT_IN_PACKETS.includes(name));
  test.each(read.map((vector) => [vector.name, vector] as const))(
    "decodes %s",
    (_name, { type, fields, hex: bytes }) => {
      expect(decodeMessage(hex(bytes))).toEqual(messageOf(type, fields));
    },
  );

  test.each(NOT_IN_PACKETS)("rejects in a packet: %s", (wanted) => {
    const vector = VECTORS.messages.find(({ name }) => name === wanted);
    expect(() => decodeMessage(hex(vector?.hex ?? ""))).toThrow(expect.objectContaining({ reason: "type" }));
  });
});

describe("a stream header has the same encoding as in Go:", () => {
  const layoutOf = (fields: Fields): StructLayout =>
    "Nodes" in fields ? STRUCTS.pushPullHeader : "UserMsgLen" in fields ? STRUCTS.userMsgHeader : STRUCTS.pushNodeState;

  test.each(VECTORS.headers.map((vector) => [vector.name, vector] as const))("decodes %s", (_name, vector) => {
    expect(goFields(readStruct(hex(vector.hex), layoutOf(vector.fields)))).toEqual(vector.fields);
  });

  test.each(VECTORS.headers.map((vector) => [vector.name, vector] as const))("encodes %s", (_name, vector) => {
    const { Nodes, UserStateLen, UserMsgLen, Join } = vector.fields as Record<string, number>;
    if (UserMsgLen !== undefined) {
      const written = encodeStreamMessage({ type: "user", bytes: new Uint8Array(UserMsgLen) });
      expect(written.subarray(1, written.length - UserMsgLen).toString("hex")).toBe(vector.hex);
    } else if (Nodes !== undefined) {
      const userState = new Uint8Array(UserStateLen as number);
      const written = encodeStreamMessage({ ...pushPull(countOnly(Nodes)), join: Boolean(Join), userState });
      expect(written.subarray(1, written.length - userState.length).toString("hex")).toBe(vector.hex);
    } else {
      const written = encodeStreamMessage(pushPull([nodeStateOf(vector.fields)]));
      const empty = encodeStreamMessage(pushPull([]));
      expect(written.subarray(empty.length).toString("hex")).toBe(vector.hex);
    }
  });
});

/** The expected values were checked by hand with go-msgpack 2.1.5, which memberlist 0.7.0 uses. */
describe("MessagePack that Go would not write is decoded or rejected as in Go:", () => {
  test.each(VECTORS.decoding.map((vector) => [vector.name, vector] as const))("%s", (_name, vector) => {
    const read = () => readStruct(hex(vector.hex), layoutNamed(vector.struct));
    if (vector.error) expect(read).toThrow(expect.objectContaining({ name: "Refused" }));
    else expect(goFields(read())).toMatchObject(vector.fields as object);
  });

  test.each([
    ["an empty key", "81a001", null],
    ["a nil key", "81c001", null],
    ["an array as a key", "8192a14e01", null],
    ["a number as a key", "810101", null],
    ["a key that is a property of every object", "82a95f5f70726f746f5f5f01ab636f6e7374727563746f7201", {}],
    ["nil after a value", "82a44e6f6465a162a44e6f6465c0", { Node: "" }],
    ["an extension of 2^32-1 bytes under an unknown key", "81a178c9ffffffff00", null],
    ["an array of 2^32-1 maps with 2^32-1 entries", "81a178ddffffffffdfffffffff", null],
    ["1,022 nested arrays", `81a178${"91".repeat(1022)}c0`, {}],
    ["1,023 nested arrays", `81a178${"91".repeat(1023)}c0`, null],
    ["a name that is not UTF-8", "81a44e6f6465a2c328", null],
    ["a map instead of a string", "81a44e6f6465810102", null],
    ["an array instead of a string", "81a44e6f64659161", { Node: "a" }],
    ["a map instead of bytes", "81aa536f7572636541646472820102cc03c0", { SourceAddr: "01020300" }],
    ["a map of 2^32-1 entries instead of bytes", "81aa536f7572636541646472dfffffffff", null],
    ["an array with nil instead of bytes", "81aa536f757263654164647291c0", { SourceAddr: "00" }],
    ["an array instead of a map", "9201a162", { SeqNo: 1, Node: "b" }],
    ["a truncated array", "9401a162", null],
  ])("%s", (_name, bytes, fields) => {
    const read = () => readStruct(hex(bytes), STRUCTS.ping);
    if (fields === null) expect(read).toThrow(expect.objectContaining({ name: "Refused" }));
    else expect(goFields(read())).toMatchObject(fields);
  });
});

test("keeps a byte order mark in a name", () => {
  const ping: PacketMessage = { type: "ping", seqNo: 1, node: "\ufeffb" };
  expect(decodeMessage(encodeMessage(ping))).toEqual(ping);
});

test.each([
  { type: "user", bytes: new Uint8Array(Buffer.from("hello")) },
  { type: "ack", seqNo: 1, payload: new Uint8Array(Buffer.from("hello")) },
] satisfies PacketMessage[])("copies decoded values, so that the packet can be freed: %p", (message) => {
  const bytes = encodeMessage(message);
  const read = decodeMessage(bytes);
  bytes.fill(0);
  expect(read).toEqual(message);
});

test("decodes what it encoded", async () => {
  await fc.assert(
    fc.property(packetMessages, (message) => expect(decodeMessage(encodeMessage(message))).toEqual(message)),
  );
});

test("rejects a message that is truncated anywhere", async () => {
  const cut = fc.tuple(
    packetMessages.filter(({ type }) => type !== "user"),
    fc.double({ min: 0, max: 1, maxExcluded: true, noNaN: true }),
  );
  await fc.assert(
    fc.property(cut, ([message, at]) => {
      const bytes = encodeMessage(message);
      const rest = bytes.subarray(0, Math.floor(at * bytes.length));
      expect(() => decodeMessage(rest)).toThrow(expect.objectContaining({ reason: "short" }));
    }),
  );
});

test.each([1, 2, 3, 4, 5])("rejects a Vsn of %d bytes, which crashes a Go process", (length) => {
  const alive = { type: "alive", incarnation: 1, node: "b", addr: null, port: 1, meta: null } as const;
  const encoded = encodeMessage({ ...alive, vsn: new Uint8Array(length) });
  expect(() => decodeMessage(encoded)).toThrow(expect.objectContaining({ reason: "vsn" }));
});

function pushPull(nodes: readonly PushNodeState[]): PushPull {
  return { type: "pushPull", join: false, nodes, userState: new Uint8Array() };
}

/** Claims `length` nodes but has none, because only the header is checked. */
function countOnly(length: number): readonly PushNodeState[] {
  return { length, [Symbol.iterator]: () => [].values() } as unknown as readonly PushNodeState[];
}

/** `name`: as in Go. */
function layoutNamed(name: string): StructLayout {
  return STRUCTS[name.replace(/Req$|Resp$/, "") as keyof typeof STRUCTS];
}

/** Returns the fields in the form of the vectors. */
function goFields(struct: Readonly<Record<string, unknown>>): Record<string, unknown> {
  const entries = Object.entries(struct).map(([name, value]) => [
    name.charAt(0).toUpperCase() + name.slice(1),
    typeof value === "object" && value !== null ? Buffer.from(value as Uint8Array).toString("hex") : value,
  ]);
  return Object.fromEntries(entries) as Record<string, unknown>;
}
