import { chmodSync, existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync, statSync, symlinkSync } from "node:fs";
import type { Socket } from "node:net";
import { Server } from "node:net";
import { dirname, join } from "node:path";
import { silentLogger } from "../../../src/core/log.ts";
import { preferringDriveSockets, socketPathOf } from "../../../src/dht/peer/drive-sockets.ts";
import { makeSocketFolder } from "../../../src/server/launch/socket-folder.ts";
import { DriveListener } from "../../../src/server/node/drive-listener.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";

const URLS = ["https://host1:9001", "https://host1:9002"];
let parent: string;
let folder: string;
let listener: DriveListener;
let errors: string[];

beforeEach(async () => {
  parent = mkdtempSync("/tmp/cask-"); // the usual temporary folder may be too long for a socket
  folder = (await makeSocketFolder([parent])) as string;
  errors = [];
  const log = Object.assign(silentLogger(), { error: (_fields: object, text: string) => void errors.push(text) });
  const onConnection = (socket: Socket) => void socket.destroy();
  listener = new DriveListener({ folder, driveIndex: 1, onConnection, clock: new ManualClock(), log });
  await listener.start();
});

afterEach(() => {
  listener.stop();
  rmSync(parent, { recursive: true });
});

/** Resolves with the way on which a node would reach this URL. */
function wayTo(url: string, socketFolder = folder): Promise<"socket" | "network"> {
  const { protocol, host, hostname, port } = new URL(url);
  return new Promise((resolve, reject) => {
    const connect = preferringDriveSockets({ folder: socketFolder, urls: URLS }, () => resolve("network"));
    connect({ protocol, host, hostname, port }, (error, socket) => {
      if (error) return reject(error);
      socket.destroy();
      resolve("socket");
    });
  });
}

test("only the server's user can enter the folder", () => {
  expect(statSync(folder).mode & 0o777).toBe(0o700);
});

test.each([
  ["https://host1:9002", "socket"],
  ["https://host2:9002", "network"],
  ["https://host1:9003", "network"],
  ["http://host1:9002", "network"],
])("%s is reached through the %s", async (url, way) => {
  expect(await wayTo(url)).toBe(way);
});

test("a drive whose node is down can't be reached", async () => {
  await expect(wayTo("https://host1:9001")).rejects.toMatchObject({ code: "ENOENT" });
});

test("a node makes its socket again after the folder was deleted", async () => {
  rmSync(folder, { recursive: true });
  expect(await wayTo("https://host1:9002")).toBe("network");
  await listener.start();
  expect(await wayTo("https://host1:9002")).toBe("socket");
});

test("no node connects through a folder that others can enter, or through a link", async () => {
  symlinkSync(folder, join(parent, "link"));
  expect(await wayTo("https://host1:9002", join(parent, "link"))).toBe("network");
  chmodSync(folder, 0o755);
  expect(await wayTo("https://host1:9002")).toBe("network");
});

test("no node listens in a folder that others can enter, and it says so once", async () => {
  rmSync(folder, { recursive: true });
  mkdirSync(folder);
  chmodSync(folder, 0o777);
  await listener.start();
  await listener.start();
  expect(existsSync(socketPathOf({ folder }, 1))).toBe(false);
  expect(errors).toEqual([expect.stringContaining(`other users have access to ${folder}`)]);
});

test("the folder goes to the first place that exists, is short enough, and lets nobody else rename it", async () => {
  const open = join(parent, "open");
  const long = join(parent, "x".repeat(70));
  for (const each of [open, long]) mkdirSync(each);
  chmodSync(open, 0o777);
  const unfit = [join(parent, "missing"), open, long];
  expect(await makeSocketFolder(unfit)).toBeUndefined();
  expect(dirname((await makeSocketFolder([...unfit, parent])) as string)).toBe(parent);
});

// RestrictAddressFamilies of systemd.exec(5) lets socket(2) fail with EAFNOSUPPORT.
test("a place in which no socket can be opened is not used, and keeps no folder", async () => {
  const before = readdirSync(parent);
  const listen = jest.spyOn(Server.prototype, "listen").mockImplementation(function (this: Server) {
    process.nextTick(() => this.emit("error", new Error("listen EAFNOSUPPORT")));
    return this;
  });
  expect(await makeSocketFolder([parent]).finally(() => listen.mockRestore())).toBeUndefined();
  expect(readdirSync(parent)).toEqual(before);
});
