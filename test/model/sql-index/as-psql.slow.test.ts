/** Compares cask with `psql` on a real server. The cases follow "Connection Strings" and "SSL Support" in libpq's manual. */
import { copyFileSync, mkdirSync } from "node:fs";
import { join } from "node:path";
import { SystemClock } from "../../../src/core/async/clock.ts";
import { openDatabase } from "../../../src/model/sql-index/database.ts";
import { IndexThread } from "../../../src/model/sql-index/thread.ts";
import { PASSWORD, PostgresServer, psql, whyNoPostgres } from "../../support/processes/postgres.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";
import { selfSigned, selfSignedFiles } from "../../support/self-signed.ts";

if (whyNoPostgres) console.warn(`skipped the comparison with psql: ${whyNoPostgres}`);

const SESSION = `SELECT current_database() || ' ' || ssl || ' ' || current_setting('application_name') AS session
  FROM pg_stat_ssl WHERE pid = pg_backend_pid()`;
const MODES = ["disable", "allow", "prefer", "require", "verify-full"];

/** The certificate `one` is for 127.0.0.1, and `ecdsa` is for another host. */
const ROOTS = (["one", "ecdsa"] as const).map((name) => selfSignedFiles(name).cert);

(whyNoPostgres ? describe.skip : describe)("the address of a PostgreSQL database", () => {
  const folders = new TemporaryFolders();
  let postgres: PostgresServer;
  let emptyHome: string;
  let homeWithRoot: string;

  beforeAll(async () => {
    postgres = await PostgresServer.start();
    emptyHome = await folders.make();
    homeWithRoot = await folders.make();
    mkdirSync(join(homeWithRoot, ".postgresql"));
    copyFileSync(selfSignedFiles("ecdsa").cert, join(homeWithRoot, ".postgresql/root.crt"));
  }, 60_000);
  afterAll(async () => {
    await postgres?.remove();
    await folders.removeAll();
  });

  async function sessionOfCask(address: string, env: NodeJS.ProcessEnv): Promise<unknown> {
    const db = await openDatabase(address, env).catch(() => null);
    return db && (await db.query(SESSION))[0]?.["session"];
  }

  function cases(): { address: string; env?: NodeJS.ProcessEnv }[] {
    const plain = `${postgres.url}?application_name=a+b`;
    const verifying = ["require", "verify-ca", "verify-full"];
    return [
      { address: plain },
      { address: `${plain}&ssl=true` },
      { address: `${plain}&dbname=template1` },
      { address: plain, env: { PGSSLMODE: "require" } },
      { address: plain, env: { PGSSLMODE: "verify-ca", PGSSLROOTCERT: ROOTS[1] } },
      { address: `${plain}&sslmode=require`, env: { HOME: homeWithRoot, PGSSLMODE: "disable" } },
      ...MODES.map((mode) => ({ address: `${plain}&sslmode=${mode}` })),
      ...verifying.flatMap((mode) =>
        ROOTS.map((root) => ({ address: `${plain}&sslmode=${mode}&sslrootcert=${root}` })),
      ),
      {
        address: `postgresql://cask:${PASSWORD}@/postgres?host=${postgres.folder}&port=${postgres.port}&sslmode=require&application_name=a`,
      },
    ];
  }

  test.each([
    ["no TLS", "host", undefined],
    ["optional TLS", "host", selfSigned("one")],
    ["only TLS, and a certificate for another host", "hostssl", selfSigned("ecdsa")],
    ["TLS that it does not admit", "hostnossl", selfSigned("one")],
  ] as const)(
    "gives the same session as psql on a server with %s",
    async (_server, admits, tls) => {
      await postgres.restartWith(admits, tls);
      const outcomes = new Set<boolean>();
      for (const { address, env: given } of cases()) {
        const env = { HOME: emptyHome, ...given };
        const session = psql(address, SESSION, env);
        expect({ address, given, session: await sessionOfCask(address, env) }).toEqual({ address, given, session });
        outcomes.add(session === null);
      }
      expect(outcomes.size).toBe(2);
    },
    60_000,
  );

  test("verifies the server if it names a certificate without a mode, or has ssl=true beside verify-full", async () => {
    await postgres.restartWith("host", selfSigned("one"));
    const client = selfSignedFiles("other");
    const refusals = [
      { query: `sslrootcert=${ROOTS[1]}`, env: {} },
      { query: `sslcert=${client.cert}&sslkey=${client.key}`, env: {} },
      { query: "sslmode=verify-full&ssl=true", env: {} },
      { query: "ssl=true", env: { PGSSLMODE: "verify-full" } },
    ];
    for (const { query, env } of refusals) {
      await expect(openDatabase(`${postgres.url}?${query}`, env)).rejects.toThrow("certificate");
    }
    expect(await sessionOfCask(`${postgres.url}?sslrootcert=${ROOTS[0]}`, {})).toBe("postgres true cask");
  }, 60_000);

  test("is verified with the node's authorities in the thread that connects", async () => {
    await postgres.restartWith("hostssl", selfSigned("one"));
    const listNodes = async (name: "one" | "other") => {
      const login = { url: `${postgres.url}?sslmode=verify-full`, authorities: [selfSigned(name).cert] };
      const thread = new IndexThread(login, new SystemClock());
      return thread.call(new AbortController().signal, "nodes").finally(() => thread.close());
    };
    await expect(listNodes("other")).rejects.toThrow("certificate");
    await expect(listNodes("one")).resolves.toHaveLength(0);
  }, 60_000);
});
