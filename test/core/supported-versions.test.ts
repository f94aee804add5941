import { isSupported, isTooOld } from "../../src/core/supported-versions.ts";
import { VERSION } from "../../src/core/version.ts";

test.each(["0.1.0", "0.2.0", "0.9.0", "0.9.12+a26cc5a", "0.10.0"])("%s is too old", (version) => {
  expect(isTooOld(version)).toBe(true);
  expect(isSupported(version)).toBe(false);
});

test.each([VERSION, "0.11.0-rc.1", "0.100.0", "1.0.0"])("%s is supported", (version) => {
  expect(isTooOld(version)).toBe(false);
  expect(isSupported(version)).toBe(true);
});

test.each(["", "unknown"])("%j is neither too old nor supported", (version) => {
  expect(isTooOld(version)).toBe(false);
  expect(isSupported(version)).toBe(false);
});
