import * as fc from "fast-check";
import { GOSSIP_METADATA_REST_BYTES } from "../../../src/core/limits.ts";
import { encodeMetadata, parseMetadata } from "../../../src/dht/cluster/metadata.ts";
import { nodeInfoOf } from "../../support/gossip/node-infos.ts";

const GIB = 2 ** 30;

test("decodes node metadata to what was encoded", () => {
  const said = nodeInfoOf("a", { free_bytes: 7 * GIB, incomplete: true, writeable: false, points: 128 });
  const read = parseMetadata(encodeMetadata(said, undefined));
  expect(read).toEqual({ nodeInfo: said, secret: undefined });
});

test("rounds free space, and keeps unknown free space unknown", () => {
  const told = (free_bytes: number | null) =>
    parseMetadata(encodeMetadata(nodeInfoOf("a", { free_bytes }), undefined))?.nodeInfo.free_bytes;
  expect([told(7.9 * GIB), told(0), told(null)]).toEqual([7 * GIB, 0, null]);
});

test("reads that a drive has no room for metadata", () => {
  const bytes = encodeMetadata(nodeInfoOf("a", { shortage: "metadata" }), undefined);
  expect(parseMetadata(bytes)?.nodeInfo.shortage).toBe("metadata");
});

test("contains the secret only if Go nodes must read it", () => {
  expect(encodeMetadata(nodeInfoOf("a"), undefined).toString()).not.toContain("secret");
  expect(parseMetadata(encodeMetadata(nodeInfoOf("a"), "in clear"))?.secret).toBe("in clear");
});

test("decodes the metadata of a Go node as 16 virtual nodes and one replica", () => {
  const theirs = '{"uuid":"u","base_url":"http://h:1","writeable":true,"secret":"s","neighbors":null}';
  expect(parseMetadata(Buffer.from(theirs))).toMatchObject({
    secret: "s",
    nodeInfo: { uuid: "u", base_url: "http://h:1", writeable: true, points: 16, replication: 1, start_nonce: "" },
  });
});

test.each([
  "",
  "x",
  "null",
  "[]",
  "{}",
  '{"uuid":1}',
  '{"uuid":"u","base_url":"ftp://h"}',
  '{"uuid":"u","base_url":"http://h","p":-1}',
])("%s is not the metadata of a cask node", (text) => {
  expect(parseMetadata(Buffer.from(text))).toBeNull();
});

test("decodes or rejects any bytes without throwing", async () => {
  await fc.assert(fc.property(fc.uint8Array({ maxLength: 600 }), (bytes) => parseMetadata(bytes) !== undefined));
});

describe("the limit of 512 bytes", () => {
  test("rejects longer metadata and names the field that is too long", () => {
    const long = nodeInfoOf("a", { base_url: `http://${"x".repeat(240)}` });
    expect(() => encodeMetadata(long, "s".repeat(256))).toThrow(
      expect.objectContaining({ code: "BAD_CONFIG", message: expect.stringContaining("CASK_CLUSTER_SECRET") }),
    );
  });

  test("is never exceeded by other fields than UUID, URL, zone and secret", () => {
    const most = nodeInfoOf("", {
      base_url: "",
      version: "99.99.99",
      store: "f".repeat(32),
      start_nonce: "f".repeat(16),
      started_ms: 9_999_999_999_999,
      incomplete: false,
      joined: false,
      draining: true,
      writeable: false,
      replication: 1_000,
      write_quorum: 999,
      least_replicas: 999,
      max_replication: 1_000,
      placement: "999999.ffffffff",
      zone: "z",
      points: 4_096,
      free_bytes: 2 ** 60,
    });
    const rest = encodeMetadata(most, "").length - JSON.stringify(["", "", "z", ""]).length;
    expect(rest).toBeLessThanOrEqual(GOSSIP_METADATA_REST_BYTES);
  });
});

test("carries the optional fields, in up to 512 bytes", () => {
  const said = nodeInfoOf("a", {
    draining: true,
    write_quorum: 2,
    least_replicas: 1,
    zone: "z",
    placement: "1.a",
    access_keys: "k",
    has_data: true,
    free_bytes: 0,
  });
  const secret = "s".repeat(512 - encodeMetadata(said, "").length);
  expect(parseMetadata(encodeMetadata(said, secret))).toEqual({ nodeInfo: said, secret });
  expect(() => encodeMetadata(said, `${secret}s`)).toThrow("has 513 bytes");
});
