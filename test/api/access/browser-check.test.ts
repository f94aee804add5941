import { BrowserCheck } from "../../../src/api/access/browser-check.ts";
import { stub } from "../../support/fakes/stub.ts";

const check = new BrowserCheck({ baseUrl: "http://node1.corp.example:8080", allowedHosts: ["files.corp.example"] });
const BROWSER = { "user-agent": "Mozilla/5.0 (X11; Linux x86_64) Gecko/20100101 Firefox/140.0" };

function isRefused(method: string, headers: Record<string, string>): boolean {
  try {
    check.check({ method, headers });
    return false;
  } catch (error) {
    expect(error).toMatchObject({ code: "CROSS_ORIGIN", message: expect.stringContaining("CASK_ALLOWED_HOSTS") });
    return true;
  }
}

describe("a request that changes data", () => {
  test.each<[string, Record<string, string>]>([
    ["a program", { host: "any.example:8080" }],
    ["fetch of Node.js", { host: "any.example:8080", "sec-fetch-mode": "cors" }],
    ["the node's page at an IP address", { host: "10.0.0.1:8080", origin: "http://10.0.0.1:8080" }],
    ["the node's page at an IPv6 address", { host: "[fd00::1]:8080", origin: "http://[fd00::1]:8080" }],
    ["the node's page at its base URL", { host: "node1.corp.example:8080", origin: "http://node1.corp.example:8080" }],
    ["the node's page at a container's name", { host: "cask:8080", origin: "http://cask:8080" }],
    [
      "the node's page behind a TLS proxy",
      { host: "upstream", origin: "https://a.example", "sec-fetch-site": "same-origin" },
    ],
    ["a page of an allowed host", { host: "10.0.0.1:8080", origin: "https://files.corp.example" }],
  ])("is accepted from %s", (_who, headers) => {
    expect(isRefused("POST", headers)).toBe(false);
  });

  test.each<[string, Record<string, string>]>([
    ["a page of another site", { host: "10.0.0.1:8080", origin: "http://evil.example" }],
    ["a page on another port of the same host", { host: "10.0.0.1:8080", origin: "http://10.0.0.1:9000" }],
    ["a page without an origin, such as a file", { host: "10.0.0.1:8080", origin: "null" }],
    [
      "a browser that sends no origin but a cross-site header",
      { host: "10.0.0.1:8080", "sec-fetch-site": "cross-site" },
    ],
    ["a site whose host name resolves to this node", { host: "evil.example:8080", origin: "http://evil.example:8080" }],
  ])("is rejected from %s", (_who, headers) => {
    for (const method of ["POST", "PUT", "DELETE"]) expect(isRefused(method, headers)).toBe(true);
  });
});

describe("a request that reads", () => {
  const known = [
    "10.0.0.1:8080",
    "[fd00::1]:8080",
    "localhost:8080",
    "cask",
    "node1.corp.example:8080",
    "FILES.corp.example",
  ];

  test.each(known)("is accepted at %s", (host) => {
    expect(isRefused("GET", { host, ...BROWSER })).toBe(false);
  });

  test.each(["evil.example:8080", "10.0.0.1.evil.example", "", "a b"])("is rejected at '%s' from a browser", (host) => {
    expect(isRefused("GET", { host, ...BROWSER })).toBe(true);
    // its script may call it something else
    expect(isRefused("GET", { host, "user-agent": "curl/8.5.0", "accept-language": "en" })).toBe(true);
  });

  test("is accepted under every host name over TLS, and from non-browser clients", () => {
    const host = "cask.example:8080";
    expect(isRefused("GET", { host, ...BROWSER, "sec-fetch-site": "none" })).toBe(false);
    expect(isRefused("GET", { host, "user-agent": "curl/8.5.0" })).toBe(false);
    expect(isRefused("GET", { host, "user-agent": "node", "accept-language": "*", "sec-fetch-mode": "cors" })).toBe(
      false,
    );
    expect(isRefused("GET", { host })).toBe(false);
  });
});

test("a refusal shows the first 100 characters of the site", () => {
  const origin = "http://".padEnd(100, "a");
  expect(() => check.check({ method: "PUT", headers: { origin: `${origin}b` } })).toThrow(`a page of ${origin} sent`);
});

test.each([
  ["OPTIONS", true],
  ["GET", false],
])("the permission for an allowed host answers %s completely: %s", (method, isAnswered) => {
  const res = { setHeader: jest.fn(), writeHead: jest.fn().mockReturnThis(), end: jest.fn() };
  expect(check.permit({ method, headers: { origin: "https://files.corp.example" } }, stub(res))).toBe(isAnswered);
  expect(res.end).toHaveBeenCalledTimes(+isAnswered);
});
