import { SigningKeys } from "../../../../src/api/s3/auth/signing-key.ts";

test("keeps the 1,000 derived keys that were used last", () => {
  const keys = new SigningKeys();
  const of = (i: number) => keys.of(`secret ${i}`, "20260102", "eu");
  const first = of(0);
  for (let i = 1; i < 1_000; i++) of(i);
  expect(of(0)).toBe(first);
  for (let i = 1_000; i < 2_500; i++) of(i);
  expect(of(0)).not.toBe(first);
});

test("keeps fewer keys if their regions are long", () => {
  const keys = new SigningKeys();
  const of = (i: number) => keys.of("secret", "20260102", `${i}`.padEnd(16_000));
  const first = of(0);
  for (let i = 1; i < 100; i++) of(i);
  expect(of(0)).not.toBe(first);
});
