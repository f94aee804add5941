import { Proxies } from "../../../src/api/access/proxies.ts";
import { spyLog } from "../../support/fakes/stub.ts";

const PROXY = "10.0.0.1";
const OTHER = "10.0.9.9";

test.each([
  [OTHER, {}, OTHER],
  [OTHER, { "x-forwarded-for": "10.0.0.7" }, undefined],
  [OTHER, { "x-forwarded-proto": "https" }, undefined],
  [OTHER, { "x-real-ip": "10.0.0.7" }, undefined],
  [OTHER, { forwarded: "for=10.0.0.7" }, undefined],
  [PROXY, {}, undefined],
  [PROXY, { "x-forwarded-proto": "https" }, undefined],
  [PROXY, { "x-forwarded-for": "10.0.0.7, 192.0.2.1" }, "192.0.2.1"],
  [PROXY, { "x-forwarded-for": PROXY }, PROXY],
  [PROXY, { "x-real-ip": "192.0.2.1" }, "192.0.2.1"],
])("a request from %s with %j has the client address %s", (peer, headers, address) => {
  expect(new Proxies([PROXY], spyLog()).clientAddress(peer, headers)).toBe(address);
});

test("the log names the setting once for each peer", () => {
  const log = spyLog();
  const proxies = new Proxies([], log);
  for (const peer of [PROXY, PROXY, OTHER]) proxies.clientAddress(peer, { "x-forwarded-for": "192.0.2.1" });
  expect(log.warn).toHaveBeenCalledTimes(2);
  expect(log.warn).toHaveBeenCalledWith({}, expect.stringContaining("CASK_TRUSTED_PROXIES"));
});

test("a client within a trusted network has its own address, unless a header reveals a proxy", () => {
  const proxies = new Proxies(["10.0.0.0/8"], spyLog());
  expect(proxies.clientAddress("10.0.0.7", {})).toBe("10.0.0.7");
  expect(proxies.clientAddress("10.0.0.7", { "x-forwarded-proto": "https" })).toBeUndefined();
});

test.each([
  ["10.0.0.7/32", "::ffff:10.0.0.7", undefined],
  ["2001:db8::7/128", "2001:db8::7", undefined],
  ["2001:db8::/32", "2001:db8::7", "2001:db8::7"],
])("with %s trusted, a request from %s without headers has the address %s", (trusted, peer, address) => {
  expect(new Proxies([trusted], spyLog()).clientAddress(peer, {})).toBe(address);
});
