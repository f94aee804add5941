import type { Keyring } from "../../../src/dht/gossip/wire/encryption.ts";
import { type Encryption, EncryptionMode } from "../../../src/dht/gossip/wire/encryption-mode.ts";
import { encodeMessage } from "../../../src/dht/gossip/wire/message-codec.ts";
import type { PacketMessage, StreamMessage } from "../../../src/dht/gossip/wire/messages.ts";
import { encodePacket } from "../../../src/dht/gossip/wire/packet-codec.ts";
import { encodeStream, StreamReader } from "../../../src/dht/gossip/wire/stream-codec.ts";
import { SeededRandom } from "../../support/fakes/seeded-random.ts";
import { at } from "../../support/gossip/swim-under-test.ts";

const random = new SeededRandom(1);
const PING = { type: "ping", seqNo: 42, node: "node-b" } as const satisfies PacketMessage & StreamMessage;
const modeOf = (encryption: Encryption) => new EncryptionMode(encryption, ["a secret"]);
const { keyring: KEYRING } = modeOf("true");
const BOTH = [null, KEYRING];
const refused = expect.objectContaining({ name: "Refused" });

const sealed = (keyring: Keyring | null, crc = false) => encodePacket(keyring, [encodeMessage(PING)], { crc }, random);
const opened = (mode: EncryptionMode, packet: Uint8Array, from = at(2)) =>
  mode
    .decodePacket(packet, from, (error) => {
      throw error;
    })
    .map(({ message }) => message);

function streamRead(mode: EncryptionMode, bytes: Uint8Array): StreamMessage | null {
  return new StreamReader(mode.ofStream(bytes[0] as number), "listener").push(bytes);
}

describe('the encryption mode "accept", used while a running cluster changes,', () => {
  test("decodes packets with and without encryption and checksum", () => {
    for (const keyring of BOTH)
      for (const crc of [true, false]) expect(opened(modeOf("accept"), sealed(keyring, crc))).toEqual([PING]);
  });

  test("decodes streams with and without encryption, and responds in the same mode", () => {
    const mode = modeOf("accept");
    for (const keyring of BOTH) {
      const bytes = encodeStream(keyring, PING, random);
      expect(streamRead(mode, bytes)).toEqual(PING);
      expect(mode.ofStream(bytes[0] as number) === null).toBe(keyring === null);
    }
  });

  test("decodes nothing that was encrypted with another key", () => {
    const mode = new EncryptionMode("accept", ["another secret"]);
    expect(() => opened(mode, sealed(KEYRING))).toThrow(refused);
    expect(() => streamRead(mode, encodeStream(KEYRING, PING, random))).toThrow(refused);
  });

  test("sends unencrypted messages until an encrypted one arrived from that address", () => {
    const mode = modeOf("accept");
    opened(mode, sealed(null), at(2));
    expect(mode.to(at(2))).toBeNull();
    opened(mode, sealed(KEYRING), at(2));
    expect([2, 3].map((last) => mode.to(at(last)) !== null)).toEqual([true, false]);
    const [first, second, ...more] = mode.forDial(at(3));
    expect(first === null).toBe(true);
    expect(second === null).toBe(false);
    expect(more).toEqual([]);
    mode.answered(at(3), second as Keyring);
    expect(mode.forDial(at(3))).toEqual([second]);
  });
});

test.each([
  ["true" as const, KEYRING, null],
  ["false" as const, null, KEYRING],
])('the encryption mode "%s" decodes only messages of its kind', (encryption, own, other) => {
  const mode = modeOf(encryption);
  expect(opened(mode, sealed(own))).toEqual([PING]);
  expect(() => opened(mode, sealed(other))).toThrow(refused);
  expect(streamRead(mode, encodeStream(own, PING, random))).toEqual(PING);
  expect(() => streamRead(mode, encodeStream(other, PING, random))).toThrow(refused);
  expect(mode.forDial(at(2))).toEqual([mode.to(at(2))]);
});

test("remembers that 1,000 addresses use encryption, and no more", () => {
  const mode = modeOf("accept");
  for (let port = 1; port <= 1_001; port++) mode.answered(at(2, port), KEYRING);
  expect([1_000, 1_001].map((port) => mode.to(at(2, port)) !== null)).toEqual([true, false]);
});
