import { createHmac } from "node:crypto";
import fc from "fast-check";
import { hmacWith } from "../../../src/http/s3/auth/signing-key.ts";

test("signs several texts with one key as the library does", () => {
  const text = fc.string({ unit: "binary", maxLength: 200, size: "max" });
  const property = fc.property(fc.uint8Array({ minLength: 32, maxLength: 32 }), fc.array(text), (key, texts) => {
    const all = [...texts, "€".repeat(256), "€".repeat(257)];
    const expected = all.map((each) => createHmac("sha256", key).update(each).digest("hex"));
    expect(all.map(hmacWith(Buffer.from(key)))).toEqual(expected);
  });
  fc.assert(property);
});
