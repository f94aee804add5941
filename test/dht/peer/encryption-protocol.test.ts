import { unsealed } from "../../../src/dht/peer/encryption-protocol.ts";
import { parseChangesPart } from "../../../src/dht/peer/replication-protocol.ts";

const ROW = { id: "a".repeat(32), state: "live", expiresMs: null, sizeBytes: 1, series: "s", number: 1 };

test.each(["details", "sealed", "rewritten"])("reads a row whose details arrive as %s", (field) => {
  const row = { ...ROW, bucket: "docs", name: "a" };
  const details = JSON.stringify({ encryption: { key: "client" } });
  const sent = { versions: [{ ...row, [field]: details }] };
  expect(parseChangesPart(unsealed(sent))).toEqual({ versions: [{ ...row, details }] });
});
