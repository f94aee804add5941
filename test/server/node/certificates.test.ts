import { once } from "node:events";
import { mkdirSync, renameSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { connect } from "node:tls";
import { HttpServer } from "../../../src/api/http/server/server.ts";
import { serverSettings } from "../../../src/config/minio/translation.ts";
import { resolveSettings } from "../../../src/config/resolve.ts";
import { type Clock, SystemClock } from "../../../src/core/async/clock.ts";
import { silentLogger } from "../../../src/core/log.ts";
import { Certificates } from "../../../src/server/node/certificates.ts";
import { spyLog, stub } from "../../support/fakes/stub.ts";
import { ROOT_VARIABLES } from "../../support/machines/opened.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";
import { selfSigned } from "../../support/self-signed.ts";

const folders = new TemporaryFolders();
let root: string;
let server: HttpServer;
beforeEach(async () => {
  root = await folders.make();
});
afterEach(() => server.stop());
afterAll(() => folders.removeAll());

function install(folder: string, { cert, key }: ReturnType<typeof selfSigned>): void {
  mkdirSync(join(root, folder), { recursive: true });
  writeFileSync(join(root, folder, "public.crt"), cert);
  writeFileSync(join(root, folder, "private.key"), key);
}

async function serve() {
  let nextPoll: () => unknown = () => undefined;
  const clock = stub<Clock>({
    timer(_ms: number, then: () => void) {
      nextPoll = then;
      return () => undefined;
    },
  });
  const log = spyLog();
  const { config } = resolveSettings(serverSettings(["--certs-dir", root, await folders.make()], ROOT_VARIABLES));
  const onReload = jest.fn();
  const certificates = new Certificates({ config, clock, log, onReload });
  const listening = { host: "127.0.0.1", port: 0, headTimeoutMs: 30_000, clock: new SystemClock() };
  server = new HttpServer({
    log: silentLogger(),
    ...listening,
    ...certificates.serverOptions,
    handler: (_req, res) => res.end(),
  });
  const port = await server.start();
  certificates.watch([server]);
  return {
    log,
    onReload,
    async poll(count = 2) {
      for (let i = 0; i < count; i++) await nextPoll();
    },
    /** Returns the common name of the certificate that a client gets. */
    async presented(servername = "localhost") {
      const socket = connect({ host: "127.0.0.1", port, servername, rejectUnauthorized: false });
      await once(socket, "secureConnect");
      const name = socket.getPeerCertificate().subject.CN;
      socket.destroy();
      return name;
    },
  };
}

test("serves a renewed certificate once its files have stopped changing", async () => {
  install("", selfSigned("one"));
  const { poll, presented, log } = await serve();
  await poll();
  install("", selfSigned("other"));
  await poll(1);
  expect(await presented()).toBe("one");
  await poll(1);
  expect(await presented()).toBe("other");
  expect(log.info).toHaveBeenCalledTimes(1);
});

test.each([
  ["the former key", { ...selfSigned("other"), key: selfSigned("one").key }],
  ["the former key of another algorithm", { ...selfSigned("rsa"), key: selfSigned("one").key }],
  ["a truncated certificate", { ...selfSigned("other"), cert: selfSigned("other").cert.slice(0, 200) }],
  ["an empty key", { ...selfSigned("other"), key: "" }],
  ["empty files", { cert: "", key: "" }],
])("keeps the former pair while the new one has %s, and logs that once", async (_name, halfWritten) => {
  install("", selfSigned("one"));
  const { poll, presented, log } = await serve();
  install("", halfWritten);
  await poll(4);
  expect(await presented()).toBe("one");
  expect(log.error).toHaveBeenCalledTimes(1);
  install("", selfSigned("rsa"));
  await poll();
  expect(await presented()).toBe("rsa");
});

test("follows the links of a Kubernetes secret", async () => {
  install("..first", selfSigned("one"));
  install("..second", selfSigned("other"));
  symlinkSync("..first", join(root, "..data"));
  for (const name of ["public.crt", "private.key"]) symlinkSync(join("..data", name), join(root, name));
  const { poll, presented } = await serve();
  await poll();
  symlinkSync("..second", join(root, "..next"));
  renameSync(join(root, "..next"), join(root, "..data"));
  await poll();
  expect(await presented()).toBe("other");
});

test("serves the certificate of a subfolder only for names that the main one lacks", async () => {
  install("", selfSigned("one"));
  install("old", selfSigned("other"));
  install("public", selfSigned("rsa"));
  const { presented } = await serve();
  expect(await presented("Any.Example.test")).toBe("rsa");
  expect(await presented("localhost")).toBe("one");
  expect(await presented("unknown.test")).toBe("one");
  expect(await presented("")).toBe("one");
});

test("notices a new, renewed or removed subfolder beside an invalid one", async () => {
  install("", selfSigned("one"));
  install("broken", { cert: "", key: "" });
  const { poll, presented, onReload } = await serve();
  const afterPolls = () => poll().then(() => presented("files.example.test"));
  install("public", selfSigned("rsa"));
  expect(await afterPolls()).toBe("rsa");
  expect(onReload).toHaveBeenLastCalledWith([]);
  rmSync(join(root, "public/private.key"));
  expect(await afterPolls()).toBe("rsa");
  install("public", selfSigned("ecdsa"));
  expect(await afterPolls()).toBe("ecdsa");
  rmSync(join(root, "public"), { recursive: true });
  expect(await afterPolls()).toBe("one");
});
