import { sealed, unsealed } from "../../src/peer/encryption-protocol.ts";
import { parseChangesPart } from "../../src/peer/replication-protocol.ts";

const ROW = { id: "a".repeat(32), state: "live", expiresMs: null, sizeBytes: 1, series: "s", number: 1 };

test.each([
  ["docs", "a", { encryption: { key: "client" } }, true],
  ["", "encryption-of-all", {}, true],
  ["", "bucket-encryption/docs", { metadata: { settings: '{"isEncrypted":true}' } }, true],
  ["", "bucket-encryption/docs", { parts: [] }, false],
  ["docs", "encryption-of-all", { metadata: { encryption: '{"encryption":{' } }, false],
])("an older node refuses %s/%s with %j: %s", (bucket, name, details, isRefused) => {
  const versions = [{ ...ROW, bucket, name, details: JSON.stringify(details) }];
  const sent = JSON.parse(JSON.stringify({ versions: sealed(versions) }));
  if (isRefused) expect(() => parseChangesPart(sent)).toThrow("malformed");
  else expect(sent).toEqual({ versions });
  expect(parseChangesPart(unsealed(sent))).toEqual({ versions });
});
