import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { join } from "node:path";
import { TLSSocket } from "node:tls";
import pg from "pg";
import { openDatabase } from "../../../src/model/sql-index/database.ts";
import { IndexTables } from "../../../src/model/sql-index/tables.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";
import { selfSigned } from "../../support/self-signed.ts";

const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());

const ACCEPTS_TLS = "S";
/** AuthenticationOk and ReadyForQuery. */
const WELCOME = Buffer.from([..."R\0\0\0\x08\0\0\0\0Z\0\0\0\x05I"].map((char) => char.charCodeAt(0)));

test("sslmode=require encrypts without verifying the certificate, as in libpq, and verify-full verifies it", async () => {
  const sockets: TLSSocket[] = [];
  const server = createServer((plain) => {
    plain.once("data", () => {
      plain.write(ACCEPTS_TLS);
      const socket = new TLSSocket(plain, { isServer: true, ...selfSigned() });
      socket.on("error", () => undefined); // the client refuses the certificate
      socket.once("data", () => socket.write(WELCOME));
      sockets.push(socket);
    });
  }).listen(0, "127.0.0.1");
  await once(server, "listening");
  const url = `postgres://cask:hunter22@127.0.0.1:${(server.address() as AddressInfo).port}/cask`;
  try {
    await openDatabase(`${url}?sslmode=require`);
    await expect(openDatabase(`${url}?sslmode=verify-full`)).rejects.toThrow(/certificate/);
  } finally {
    for (const socket of sockets) socket.destroy();
    server.close();
  }
});

afterEach(() => jest.restoreAllMocks());

test("PostgreSQL gets the values of a query and the lock of all versions, and its errors reach the caller", async () => {
  const client = {
    on: jest.fn(),
    connect: jest.fn(),
    query: jest
      .fn()
      .mockResolvedValueOnce({ rows: [{ a: 1 }] })
      .mockRejectedValue("lost"),
  };
  const make = jest.spyOn(pg, "Client").mockImplementation(() => client as never);
  const db = await openDatabase("postgres://127.0.0.1:1/cask");
  const connectionString = "postgres://:@127.0.0.1:1/cask?host=127.0.0.1&sslmode=prefer&uselibpqcompat=true";
  expect(await db.query("SELECT $1", 1)).toEqual([{ a: 1 }]);
  await expect(db.run(db.beginAlone)).rejects.toBe("lost");
  expect(client.query.mock.calls).toEqual([["SELECT $1", [1]], ["BEGIN; SELECT pg_advisory_xact_lock(1667331947)"]]);
  expect(make.mock.calls).toEqual([
    [{ connectionString, application_name: "cask", connectionTimeoutMillis: 10_000, keepAlive: true }],
  ]);
  expect(client.on.mock.calls).toEqual([["error", expect.any(Function)]]);
});

test("SQLite lets people read during a write, waits 5 s for other nodes, and deletes 5,000 rows at a time", async () => {
  const db = await openDatabase(join(await folders.make(), "index"));
  const tables = await IndexTables.open(db);
  expect(await db.query("SELECT * FROM pragma_journal_mode, pragma_busy_timeout, cask_index")).toEqual([
    { journal_mode: "wal", timeout: 5_000, schema_version: 1, files_by: "" },
  ]);
  const keys = JSON.stringify(Array.from({ length: 5_001 }, (_, i) => `k${10_001 + i}`));
  await db.query("INSERT INTO cask_replicas SELECT value, 'a', 1, 'blob' FROM json_array_elements($1)", keys);
  await db.run("INSERT INTO cask_node_states VALUES ('b', 'a', 'dead', '')");
  expect(await tables.removeNode("a", "")).toBe("k15000");
  expect(await tables.removeNode("a", "k15001")).toBeNull();
  expect(await db.query("SELECT key FROM cask_replicas UNION SELECT node FROM cask_node_states")).toEqual([
    { key: "k15001" },
  ]);
});
