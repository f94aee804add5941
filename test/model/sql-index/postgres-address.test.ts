import { connectionStringsOf } from "../../../src/model/sql-index/postgres-address.ts";

test.each([
  ["postgres://db/cask?ssl_mode=require", {}, "the parameter ssl_mode"],
  ["postgres://db/cask?hostaddr=10.0.0.1", {}, "the parameter hostaddr"],
  ["postgres://db/cask?sslmode=verify", {}, "sslmode: expected"],
  ["postgres://db/cask", { PGSSLMODE: "verify-ca" }, "sslrootcert"],
  ["postgres://db/cask?sslmode=require&sslrootcert=system", {}, "needs sslmode=verify-full"],
  ["postgres://db/cask?sslnegotiation=direct", {}, "insists on TLS"],
  ["postgres://db/cask?target_session_attrs=standby", {}, "can't enforce"],
  ["postgres://db/cask", { PGSERVICE: "other" }, "PGSERVICE"],
  ["postgres://one,two/cask", {}, "one host"],
  ["postgres://one:5432,two:5432/cask", {}, "one host"],
  ["postgres://cask:12#34@db/cask", {}, "encoded"],
  ["postgres://cask:12?ab=34@db/cask", {}, "the parameter after the ?"],
])("%s with %j is refused", (address, env, reason) => {
  expect(() => connectionStringsOf(address, env)).toThrow(reason);
});

test("sslrootcert=system verifies the host name with the default authorities", () => {
  const [only, ...others] = connectionStringsOf("postgres://db/cask?sslrootcert=system", {});
  const { searchParams } = new URL(only as string);
  expect(searchParams.get("sslmode")).toBe("verify-full");
  expect(searchParams.has("sslrootcert")).toBe(false);
  expect(others).toEqual([]);
});
