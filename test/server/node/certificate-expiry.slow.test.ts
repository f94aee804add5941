/** The certificates come from OpenSSL. By RFC 5280, section 6.1.3, each one of a chain must be valid. */
import { spawnSync } from "node:child_process";
import { copyFileSync, mkdirSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { Agent, request } from "undici";
import { aboutCertificate } from "../../../src/api/status/health/certificate-notices.ts";
import type { Notice } from "../../../src/api/status/health/notice.ts";
import { startNode } from "../../../src/server/node/start-node.ts";
import { Authority, type CertificateFiles } from "../../support/processes/certificates.ts";
import { eventually } from "../../support/processes/processes.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const DAY_SECONDS = 86_400;
const testWithOpenssl = spawnSync("openssl", ["version"]).status === 0 ? test : test.skip;

const folders = new TemporaryFolders();
const stops: (() => Promise<unknown>)[] = [];
afterEach(() => Promise.all(stops.splice(0).map((stop) => stop())));
afterAll(() => folders.removeAll());

async function serve({ cert, key }: CertificateFiles, authority: Authority, more = {}) {
  const node = await startNode({ CASK_SSL_CERT: cert, CASK_SSL_KEY: key, CASK_SSL_CA: authority.cert, ...more });
  const dispatcher = new Agent({ connect: { ca: readFileSync(authority.cert) }, allowH2: false });
  stops.push(() => dispatcher.close().then(() => node.stop()));
  const read = async (path: string) => (await request(node.url + path, { dispatcher })).body.text();
  return {
    async notices() {
      const { notices } = JSON.parse(await read("/status/?notices")) as { notices: Notice[] };
      return notices.filter(({ code }) => code === "certificate_expiry").map(({ summary }) => summary);
    },
    async daysLeft() {
      const [, seconds] = /^cask_certificate_seconds_left\S* (\d+)/m.exec(await read("/metrics")) ?? [];
      return Math.round(Number(seconds) / DAY_SECONDS);
    },
  };
}

function install({ cert, key }: CertificateFiles, folder: string): CertificateFiles {
  const installed = { cert: join(folder, "public.crt"), key: join(folder, "private.key") };
  mkdirSync(folder, { recursive: true });
  copyFileSync(cert, installed.cert);
  copyFileSync(key, installed.key);
  return installed;
}

testWithOpenssl(
  "a certificate near its end is announced until it is renewed",
  async () => {
    const authority = new Authority(await folders.make(), "authority");
    const files = install(authority.issue("old", { days: 2 }), await folders.make());
    const node = await serve(files, authority);
    expect(await node.notices()).toEqual([expect.stringContaining('"CN=old" expires in')]);
    expect(await node.daysLeft()).toBe(2);
    install(authority.issue("new", { days: 90 }), dirname(files.cert));
    await eventually(async () => {
      expect(await node.daysLeft()).toBe(90);
      expect(await node.notices()).toEqual([]);
    });
  },
  60_000,
);

testWithOpenssl("an authority that expires before its certificate is announced", async () => {
  const authority = new Authority(await folders.make(), "authority", 5);
  const node = await serve(authority.issue("server"), authority);
  expect(await node.notices()).toEqual([expect.stringContaining('"CN=authority" expires in')]);
});

testWithOpenssl("neither an unrelated authority nor an old copy that no client gets is announced", async () => {
  const root = await folders.make();
  const authority = new Authority(await folders.make(), "authority");
  install(authority.issue("copy", { expired: true }), join(root, "old"));
  mkdirSync(join(root, "CAs"));
  copyFileSync(authority.cert, join(root, "CAs/own.pem"));
  copyFileSync(new Authority(await folders.make(), "former", 1).cert, join(root, "CAs/former.pem"));
  const more = { CASK_SSL_CERTS_DIR: root, CASK_SSL_CA: join(root, "CAs") };
  const node = await serve(install(authority.issue("server", { days: 90 }), root), authority, more);
  expect(await node.daysLeft()).toBe(90);
});

test.each([
  { lifetimeDays: 90, daysLeft: 15, level: undefined },
  { lifetimeDays: 90, daysLeft: 13, level: "warn" },
  { lifetimeDays: 90, daysLeft: 2, level: "bad" },
  { lifetimeDays: 90, daysLeft: -1, level: "bad" },
  { lifetimeDays: 1, daysLeft: 0.4, level: "warn" },
  { lifetimeDays: 1, daysLeft: 0.2, level: "bad" },
])("with $daysLeft of $lifetimeDays days left, the level is $level", ({ lifetimeDays, daysLeft, level }) => {
  const [notice] = aboutCertificate({
    subject: "CN=server",
    valid_from: new Date(0).toISOString(),
    expires: new Date(lifetimeDays * DAY_SECONDS * 1_000).toISOString(),
    seconds_left: daysLeft * DAY_SECONDS,
  });
  expect(notice?.level).toBe(level);
});
