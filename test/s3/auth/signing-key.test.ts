import { createHmac } from "node:crypto";
import fc from "fast-check";
import { hmacWith, SigningKeys } from "../../../src/s3/auth/signing-key.ts";

test("signs several texts with one key as the library does", () => {
  const text = fc.string({ unit: "binary", maxLength: 200, size: "max" });
  const property = fc.property(fc.uint8Array({ minLength: 32, maxLength: 32 }), fc.array(text), (key, texts) => {
    const all = [...texts, "€".repeat(256), "€".repeat(257)];
    const expected = all.map((each) => createHmac("sha256", key).update(each).digest("hex"));
    expect(all.map(hmacWith(Buffer.from(key)))).toEqual(expected);
  });
  fc.assert(property);
});

test("keeps up to 1,000 derived keys", () => {
  const keys = new SigningKeys();
  const of = (i: number) => keys.of(`secret ${i}`, "20260102", "eu");
  const first = of(0);
  for (let i = 1; i < 1_000; i++) of(i);
  expect(of(0)).toBe(first);
  of(1_000);
  expect(of(0)).not.toBe(first);
});
