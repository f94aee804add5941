import type { IncomingMessage } from "node:http";
import { AdminSessions } from "../../../src/api/access/admin-sessions.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";
import { SeededRandom } from "../../support/fakes/seeded-random.ts";

const request = (cookie?: string, encrypted = false) =>
  ({ headers: cookie === undefined ? {} : { cookie }, socket: { encrypted } }) as unknown as IncomingMessage;

const cookieIn = (setCookie: string) => setCookie.split(";", 1)[0] as string;

function setUp(key = "key", uuid = "a") {
  const clock = new ManualClock();
  return { clock, sessions: new AdminSessions({ uuid, random: { hex: () => key }, clock }) };
}

test("a browser that entered the secret is an operator for 12 hours", async () => {
  const { clock, sessions } = setUp();
  const cookie = cookieIn(sessions.begin(request()));
  expect(sessions.accepts(request(`other=1; ${cookie}`))).toBe(true);
  await clock.advance(12 * 3_600_000);
  expect(sessions.accepts(request(cookie))).toBe(false);
});

test("scripts and other sites can't use the cookie, and over TLS nobody can read it on the way", () => {
  const { sessions } = setUp();
  expect(sessions.begin(request())).toMatch(/; Path=\/; HttpOnly; SameSite=Strict$/);
  expect(sessions.begin(request(undefined, true))).toMatch(/; Secure$/);
});

test("pages from another port or another host of the domain can't use the cookie", () => {
  const { sessions } = setUp();
  const cookie = cookieIn(sessions.begin(request()));
  const host = "node1.example.com:8080";
  const isAccepted = (headers: object) => sessions.accepts({ headers: { cookie, host, ...headers } });
  expect(isAccepted({ origin: "http://node1.example.com:8080" })).toBe(true);
  expect(isAccepted({ "sec-fetch-site": "same-origin" })).toBe(true);
  expect(isAccepted({ "sec-fetch-site": "none" })).toBe(true);
  expect(isAccepted({ origin: "http://node1.example.com:9000" })).toBe(false);
  expect(isAccepted({ origin: "http://shop.example.com:8080" })).toBe(false);
  expect(isAccepted({ "sec-fetch-site": "same-site" })).toBe(false);
});

test("rejects cookies of other processes and nodes, changed ones, and none", () => {
  const { sessions } = setUp();
  const cookie = cookieIn(sessions.begin(request()));
  const later = cookie.replace(/=\d+/, (time) => `=${Number(time.slice(1)) + 1}`);
  expect(later).not.toBe(cookie);
  for (const wrong of [undefined, "", "cask-a=", "cask-a=9999999999.", later, cookie.slice(0, -1)]) {
    expect(sessions.accepts(request(wrong))).toBe(false);
  }
  expect(setUp("another key").sessions.accepts(request(cookie))).toBe(false);
  expect(setUp("key", "b").sessions.accepts(request(cookie))).toBe(false);
});

test("a session lasts to its last millisecond, unless all sessions are ended", async () => {
  const clock = new ManualClock();
  const sessions = new AdminSessions({ uuid: "a", random: new SeededRandom(1), clock });
  const cookie = cookieIn(sessions.begin(request()));
  await clock.advance(12 * 3_600_000 - 1);
  expect(sessions.accepts(request(cookie))).toBe(true);
  sessions.end();
  expect(sessions.accepts(request(cookie))).toBe(false);
});
