/**
 * Gives the address of a PostgreSQL database the meaning that it has for `psql` ("Connection Strings" and "SSL Support"
 * in the manual of libpq). The package `pg` parses the address, and knows the modes of libpq. But it ignores unknown
 * parameters and most variables, and makes only one attempt to connect.
 *
 * An address that is written for `pg` or JDBC can ask for a verified server in ways that `psql` takes for less. Two of
 * them verify it here: a certificate without an `sslmode`, and `ssl=true` beside a mode that verifies.
 */

import { existsSync } from "node:fs";
import path from "node:path";
import { CaskError } from "../../core/errors.ts";

type Environment = Readonly<Record<string, string | undefined>>;

interface Parameter {
  /** Supplies the value if the address lacks it. Omitted where `pg` reads the variable itself. */
  readonly variable?: string;
  /** Supplies the value if it exists in ~/.postgresql/. */
  readonly file?: string;
  /** `pg` ignores the parameter, which does no harm with these values. */
  readonly harmless?: readonly string[];
}

const HONORED: Parameter = {};

/** Only tunes a connection or names it, so it does no harm where `pg` ignores it. */
const TUNING: Parameter = {};

const PARAMETERS = new Map<string, Parameter>([
  ["host", { variable: "PGHOST" }],
  ["port", HONORED],
  ["dbname", HONORED],
  ["user", HONORED],
  ["password", HONORED],
  ["options", HONORED],
  ["application_name", HONORED],
  ["sslnegotiation", HONORED],
  ["uselibpqcompat", HONORED],
  ["sslmode", { variable: "PGSSLMODE" }],
  ["sslrootcert", { variable: "PGSSLROOTCERT", file: "root.crt" }],
  ["sslcert", { variable: "PGSSLCERT", file: "postgresql.crt" }],
  ["sslkey", { variable: "PGSSLKEY", file: "postgresql.key" }],
  ["client_encoding", TUNING],
  ["connect_timeout", TUNING],
  ["fallback_application_name", TUNING],
  ["keepalives", TUNING],
  ["keepalives_count", TUNING],
  ["keepalives_idle", TUNING],
  ["keepalives_interval", TUNING],
  ["load_balance_hosts", TUNING],
  ["sslcompression", TUNING],
  ["sslsni", TUNING],
  ["tcp_user_timeout", TUNING],
  ["channel_binding", { variable: "PGCHANNELBINDING", harmless: ["disable", "prefer"] }],
  ["gssencmode", { variable: "PGGSSENCMODE", harmless: ["disable", "prefer"] }],
  ["require_auth", { variable: "PGREQUIREAUTH", harmless: [] }],
  ["requirepeer", { variable: "PGREQUIREPEER", harmless: [] }],
  ["requiressl", { variable: "PGREQUIRESSL", harmless: ["0"] }],
  ["sslcrl", { variable: "PGSSLCRL", harmless: [] }],
  ["sslcrldir", { variable: "PGSSLCRLDIR", harmless: [] }],
  ["ssl_min_protocol_version", { variable: "PGSSLMINPROTOCOLVERSION", harmless: ["TLSv1", "TLSv1.1", "TLSv1.2"] }],
  // There is only one host, and a standby refuses the writes anyway.
  ["target_session_attrs", { harmless: ["any", "read-write", "primary", "prefer-standby"] }],
]);

/** These variables would lead `psql` to another server than `pg`. */
const OTHER_SERVER = ["PGHOSTADDR", "PGSERVICE"];

const CERTIFICATE_FILES = ["sslrootcert", "sslcert", "sslkey"];

/** For each `sslmode`, the modes of `pg` to try in turn. Its `prefer` insists on TLS, and verifies nothing. */
const ATTEMPTS = new Map([
  ["disable", ["disable"]],
  ["allow", ["disable", "prefer"]],
  ["prefer", ["prefer", "disable"]],
  ["require", ["require"]],
  ["verify-ca", ["verify-ca"]],
  ["verify-full", ["verify-full"]],
]);

export function isPostgres(address: string): boolean {
  return /^postgres(ql)?:\/\//.test(address);
}

/** Returns the connection strings for `pg` to try in turn. Throws BAD_CONFIG for what `pg` can't do as `psql` does. */
export function connectionStringsOf(address: string, env: Environment): string[] {
  const { server, hostname, database, query } = partsOf(address);
  const parameters = parametersIn(query, env);
  const namesCertificate = CERTIFICATE_FILES.some((name) => parameters.get(name));
  if (hostname !== "" && !parameters.has("host")) parameters.set("host", hostname);
  addDefaults(parameters, env);
  if (namesCertificate && !parameters.has("sslmode")) parameters.set("sslmode", "verify-full");
  const host = parameters.get("host") ?? "";
  if (host.includes(",")) throw refusal("cask connects to only one host; name the primary, or a proxy in front of it");

  const dbname = parameters.get("dbname");
  const pathname = dbname === undefined ? database : `/${encodeURI(dbname)}`;
  const modes = modesOf(parameters);
  if (parameters.get("sslrootcert") === "system") parameters.delete("sslrootcert");
  const isSocket = host.startsWith("/");
  return (isSocket ? ["disable"] : modes).map((sslmode) => {
    const all = new URLSearchParams({ ...Object.fromEntries(parameters), sslmode, uselibpqcompat: "true" });
    return `${server}${pathname}?${all}`;
  });
}

function partsOf(address: string) {
  // An address with a user and without a host is no URL. Its parameter `host` names the folder of a socket.
  const withoutHost = URL.canParse(address) ? null : URL.parse(address.replace("@/", "@localhost/"));
  const url = withoutHost ?? URL.parse(address);
  if (!url || address.includes("#")) {
    throw refusal("expected postgres://USER:PASSWORD@HOST/DATABASE with one host, and with /?#@ in a password encoded");
  }
  return {
    server: `postgres://${url.username}:${url.password}@${url.host || "localhost"}`,
    hostname: withoutHost ? "" : decodeURIComponent(url.hostname).replace(/^\[(.*)\]$/, "$1"),
    database: url.pathname,
    query: url.search,
  };
}

function parametersIn(query: string, env: Environment): Map<string, string> {
  const parameters = new Map<string, string>();
  // In libpq, a plus sign is no space.
  for (const [name, value] of new URLSearchParams(query.replaceAll("+", "%2B"))) {
    if (name === "ssl" && value === "true") {
      const mode = parameters.get("sslmode") ?? env["PGSSLMODE"];
      parameters.set("sslmode", mode?.startsWith("verify-") ? mode : "require");
    } else if (PARAMETERS.has(name)) {
      assertHarmless(name, name, value);
      parameters.set(name, value);
    } else {
      // Before an at sign, the name may be a part of a password with a question mark.
      const shown = query.includes("@") ? "after the ?" : name;
      throw refusal(`cask does not support the parameter ${shown}; remove it`);
    }
  }
  return parameters;
}

function addDefaults(parameters: Map<string, string>, env: Environment): void {
  const unsupported = OTHER_SERVER.find((variable) => env[variable]);
  if (unsupported) throw refusal(`cask does not support ${unsupported}; unset it, and name the server in the address`);
  for (const [name, { variable, file }] of PARAMETERS) {
    if (variable === undefined || parameters.has(name)) continue;
    const value = env[variable] || (file && existingFile(file, env));
    if (!value) continue;
    assertHarmless(name, variable, value);
    parameters.set(name, value);
  }
}

function existingFile(name: string, env: Environment): string | undefined {
  const home = env["HOME"];
  if (!home) return undefined;
  const file = path.join(home, ".postgresql", name);
  return existsSync(file) ? file : undefined;
}

function assertHarmless(name: string, spelling: string, value: string): void {
  const harmless = PARAMETERS.get(name)?.harmless;
  if (!harmless || value === "" || harmless.includes(value)) return;
  throw refusal(`cask can't enforce ${spelling}=${value}; remove it, and verify the server with sslmode=verify-full`);
}

function modesOf(parameters: ReadonlyMap<string, string>): readonly string[] {
  const roots = parameters.get("sslrootcert");
  const mode = parameters.get("sslmode") ?? (roots === "system" ? "verify-full" : "prefer");
  const modes = ATTEMPTS.get(mode);
  if (!modes) throw refusal(`sslmode: expected one of ${[...ATTEMPTS.keys()].join(", ")}`);
  // Public certificate authorities sign for anybody, so without host name verification the chain proves nothing.
  if (roots === "system" && mode !== "verify-full") throw refusal("sslrootcert=system needs sslmode=verify-full");
  if (!roots && mode === "verify-ca") {
    throw refusal("sslmode=verify-ca needs the authority's file in sslrootcert; add that, or use sslmode=verify-full");
  }
  if (parameters.get("sslnegotiation") === "direct" && modes.includes("disable")) {
    throw refusal("sslnegotiation=direct needs an sslmode that insists on TLS, such as verify-full");
  }
  return modes;
}

function refusal(why: string): CaskError {
  return new CaskError("BAD_CONFIG", why);
}
