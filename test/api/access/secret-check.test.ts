import crypto from "node:crypto";
import { SecretCheck } from "../../../src/api/access/secret-check.ts";
import { deriveNodeSecret } from "../../../src/dht/peer/protocol.ts";

const SECRET = "the cluster's secret";
const OLD = "the secret before it";

test("accepts the current secret, the old one, and values derived from either, but nothing else", () => {
  const check = new SecretCheck([SECRET, OLD]);
  for (const given of [SECRET, OLD, deriveNodeSecret(SECRET), deriveNodeSecret(OLD)]) {
    expect(check.accepts(given)).toBe(true);
  }
  for (const given of ["", SECRET.slice(1), `${SECRET} `, SECRET.toUpperCase(), undefined, null, [SECRET], {}, 0]) {
    expect(check.accepts(given)).toBe(false);
  }
});

test("accepts only the new secrets after they were renewed", () => {
  const check = new SecretCheck([OLD]);
  check.renew([SECRET]);
  expect(check.accepts(OLD)).toBe(false);
  expect(check.accepts(deriveNodeSecret(OLD))).toBe(false);
  expect(check.accepts(SECRET)).toBe(true);
});

test("accepts nothing if no secret is configured, not even an empty one", () => {
  const check = new SecretCheck([]);
  for (const given of ["", undefined, deriveNodeSecret("")]) expect(check.accepts(given)).toBe(false);
});

test("compares in constant time, by digests of equal length, with every accepted secret", () => {
  const compare = jest.spyOn(crypto, "timingSafeEqual");
  try {
    const check = new SecretCheck([SECRET, OLD]);
    for (const given of [SECRET, "x", "", undefined]) {
      compare.mockClear();
      check.accepts(given);
      expect(compare).toHaveBeenCalledTimes(4);
    }
  } finally {
    compare.mockRestore();
  }
});
