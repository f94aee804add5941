import { createPrivateKey, X509Certificate } from "node:crypto";
import { isIPv4, isIPv6 } from "node:net";
import { SystemClock } from "../core/async/clock.ts";
import { BLOCKED_PORTS } from "../core/blocked-ports.ts";
import { messageOf } from "../core/errors.ts";
import { formatBytes } from "../core/format.ts";
import { DAY_MS, GOSSIP_METADATA_BYTES, GOSSIP_METADATA_REST_BYTES } from "../core/limits.ts";
import { isMisread, notUtf8 } from "../core/text.ts";
import { ALL_NODES } from "../dht/peer/protocol.ts";
import { SETTINGS, type Values } from "./settings.ts";
import { encodingWarning, readTextFile } from "./text-file.ts";

/** What makes valid settings invalid together. Settings that are invalid themselves are undefined. */
export function* conflicts(values: Partial<Values>): Iterable<string> {
  const { CASK_REPLICATION: replication = 3, CASK_MAX_REPLICATION: max, CASK_WRITE_QUORUM: quorum } = values;
  if (max !== undefined && max < replication) {
    const shown = replication === ALL_NODES ? "all" : replication;
    yield `CASK_MAX_REPLICATION: is ${max}, below CASK_REPLICATION, which is ${shown}`;
  }
  if (quorum !== undefined && quorum > replication) {
    yield `CASK_WRITE_QUORUM: is ${quorum}, above CASK_REPLICATION, which is ${replication}`;
  }
  const secrets = [values.CASK_CLUSTER_SECRET, values.CASK_CLUSTER_SECRET_OLD];
  for (const { name, secret, right, buckets } of values.CASK_ACCESS_KEYS ?? []) {
    if (!secrets.includes(secret) || (right === "admin" && buckets === null)) continue;
    yield `CASK_ACCESS_KEYS: the secret of ${name} is the cluster secret, which allows everything; choose another`;
  }
  const { CASK_ADMIN_KEY: admin } = values;
  const same = values.CASK_ACCESS_KEYS?.find(({ name, secret }) => secret === admin?.secret && name !== admin.name);
  if (same) yield `CASK_ACCESS_KEYS: ${same.name} has the secret of the admin key; choose another`;
  if (values.CASK_GOSSIP_PORT === "off" && values.CASK_NEIGHBORS?.length) {
    yield "CASK_GOSSIP_PORT: is off, but CASK_NEIGHBORS needs gossip";
  }
  if (values.CASK_OPENID_URL && !values.CASK_OPENID_AUDIENCE)
    yield "CASK_OPENID_AUDIENCE: is required with CASK_OPENID_URL";
  if (values.CASK_ENCRYPT_ALL && values.CASK_ENCRYPTION_KEYS?.length === 0)
    yield "CASK_ENCRYPTION_KEYS: is required with CASK_ENCRYPT_ALL";
  yield* tlsConflicts(values);
  yield* metadataConflicts(values);
}

/** A node that was meant to use a bucket must not acknowledge blobs that are only in a local folder. */
export function* unusedS3Settings(
  backend: Values["CASK_BACKEND"] | undefined,
  env: Readonly<Record<string, string | undefined>>,
): Iterable<string> {
  const given = Object.keys(SETTINGS).filter((name) => /^CASK_S3_(?!API_)/.test(name) && env[name]?.trim());
  if (backend === undefined || backend === "s3" || given.length === 0) return;
  yield `CASK_BACKEND: is ${backend}, which stores nothing in S3: set it to s3, or remove ${given.join(", ")}`;
}

function* tlsConflicts(values: Partial<Values>): Iterable<string> {
  const { CASK_SSL_CERT: cert, CASK_SSL_CERTIFICATE: other = cert, CASK_SSL_KEY: key, CASK_BASE_URL: url } = values;
  if (cert !== other) yield "CASK_SSL_CERT and CASK_SSL_CERTIFICATE differ: set one of them";
  if (values.CASK_SSL_CERTS_DIR && !cert) yield "CASK_SSL_CERT: is required with CASK_SSL_CERTS_DIR";
  if (!cert || !key) return;
  if (url?.startsWith("http://")) {
    yield `CASK_BASE_URL: is "${url}", but with CASK_SSL_CERT this node serves https: use https://`;
  }
  try {
    readCertificate(values);
  } catch (error) {
    yield `CASK_SSL_CERT, CASK_SSL_KEY: ${cert} and ${key} do not match: ${messageOf(error)}`;
  }
}

/** Longer metadata crash Go Cask, so they are rejected at the start. */
function* metadataConflicts(values: Partial<Values>): Iterable<string> {
  const { CASK_BASE_URL: url = "", CASK_UUID: uuid = "x".repeat(36), CASK_ZONE: zone = "" } = values;
  const { CASK_GOSSIP_ENCRYPTION: encryption = "true", CASK_CLUSTER_SECRET: secret = "" } = values;
  const inClear = encryption === "true" ? "" : secret;
  if (
    Buffer.byteLength(JSON.stringify([uuid, url, zone, inClear])) + GOSSIP_METADATA_REST_BYTES >
    GOSSIP_METADATA_BYTES
  )
    yield `CASK_BASE_URL, CASK_UUID${zone && ", CASK_ZONE"}${inClear && " and CASK_CLUSTER_SECRET"} are too long ` +
      `together: gossip metadata has ${GOSSIP_METADATA_BYTES} bytes`;
}

/** The certificate of this node and its key. Throws if they are invalid or do not match. */
export function readCertificate({
  CASK_SSL_CERT: cert,
  CASK_SSL_KEY: key,
}: Pick<Partial<Values>, "CASK_SSL_CERT" | "CASK_SSL_KEY">) {
  if (cert === undefined || key === undefined) return undefined;
  const pair = { cert: readTextFile(cert), key: readTextFile(key) };
  process.getBuiltinModule("node:tls").createSecureContext(pair); // an import would read all root certificates
  // OpenSSL compares the two only if they use the same algorithm.
  if (!new X509Certificate(pair.cert).checkPrivateKey(createPrivateKey(pair.key)))
    throw new Error("the key does not belong to the certificate");
  return pair;
}

/** Whether the operator has chosen the pace of the scrub. A value that equals the default means the default. */
export function isScrubConfigured(values: Values): boolean {
  return (["CASK_SCRUB_RATE", "CASK_AAE_INTERVAL"] as const).some((name) => values[name] !== SETTINGS[name].default);
}

/** What an operator should know about valid settings. */
export function* warningsFor(values: Values, env: Readonly<Record<string, string | undefined>>): Iterable<string> {
  const { CASK_BACKEND: backend, CASK_BASE_URL: url, CASK_SSL_CERT: certFile } = values;
  const given = Object.keys(env).filter((name) => Object.hasOwn(SETTINGS, name) && env[name]?.trim());
  for (const name of given) {
    const misread = encodingWarning(name, env[name]);
    if (misread) yield misread;
  }
  if (given.includes("CASK_DISK_BACKEND_ROOT") && backend !== "disk")
    yield `CASK_DISK_BACKEND_ROOT is set, but has no effect with CASK_BACKEND=${backend}`;
  if (values.CASK_ACCESS_KEYS.length === 0) yield* warningsIfOpen(values);
  if (backend === "s3" && isScrubConfigured(values)) {
    const bytesPerDay = formatBytes((values.CASK_SCRUB_RATE * DAY_MS) / 1_000);
    yield "CASK_SCRUB_RATE or CASK_AAE_INTERVAL differs from its default, so the scrub does not rest, and downloads " +
      `up to ${bytesPerDay} a day from S3: remove both for one pass in 30 days`;
  }
  if (certFile === undefined && url?.startsWith("https://")) {
    yield "CASK_BASE_URL is https, but this node serves http (no CASK_SSL_CERT): a proxy in front of it must terminate TLS";
  }
  for (const name of ["CASK_PORT", "CASK_S3_API_PORT"] as const) {
    const port = values[name];
    if (port === undefined || !BLOCKED_PORTS.has(port)) continue;
    yield `${name} is ${port}, to which browsers and fetch() refuse to connect: choose another port if you need them`;
  }
  const { CASK_HOST: host, CASK_GOSSIP_ADVERTISE: advertise } = values;
  if (isIPv4(host) && isIPv6(advertise?.host ?? "")) {
    yield `CASK_GOSSIP_ADVERTISE is an IPv6 address, but this node listens only on IPv4: set CASK_HOST=:: for both`;
  }
  const { validTo, validToDate } = certFile ? new X509Certificate(readTextFile(certFile)) : {};
  if (validToDate && validToDate.getTime() < new SystemClock().wallMs()) {
    yield `CASK_SSL_CERT: ${certFile} has expired (${validTo}): other nodes will refuse connections`;
  }
  if (values.CASK_GOSSIP_ENCRYPTION !== "false" || !values.CASK_CLUSTER_SECRET) return;
  yield "CASK_GOSSIP_ENCRYPTION is false: anybody who can reach the gossip port can read the cluster secret and " +
    "take over the cluster; set it to accept, then to true, as soon as there are no Go nodes";
  if (values.CASK_VNODES !== 16) {
    yield "CASK_VNODES is not 16: Go nodes in this cluster place blobs differently; set 16 as long as there are any";
  }
}

function* warningsIfOpen(values: Values): Iterable<string> {
  for (const name of ["CASK_ALLOWED_HOSTS", "CASK_S3_API_ORIGINS"] as const) {
    if (values[name].includes("*")) yield `${name} has *, so any web page can use this node: set CASK_ACCESS_KEYS`;
  }
}

/** Backups and stored access keys may be encrypted with what cask has read, so these only cause a warning. */
const USED_AS_READ = ["CASK_BACKUP_PASSWORD", "CASK_CLUSTER_SECRET", "CASK_CLUSTER_SECRET_OLD"];

/** Yields a problem for each setting that has lost characters, and so would name another prefix, path or secret. */
export function* misreadSettings(env: Readonly<Record<string, string | undefined>>): Iterable<string> {
  for (const [name, value = ""] of Object.entries(env)) {
    if (Object.hasOwn(SETTINGS, name) && !USED_AS_READ.includes(name) && isMisread(value)) yield notUtf8(name).message;
  }
}
