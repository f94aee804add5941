/** The routes of the HTTP API, the console and the peer protocol. `jobs.ts` has those that read the whole store. */

import { hash } from "node:crypto";
import { FIRST_KEY } from "../../../src/core/key-range.ts";
import { PATH } from "../../../src/dht/peer/protocol.ts";
import { DEFAULTS } from "../../../src/model/buckets/settings.ts";
import { ROOT } from "../machines/machine.ts";
import { BUCKETS, HOT_KEY, objectKeyAt, WAITING_JOB } from "./generator.ts";
import { form, http, page, peer } from "./probe.ts";
import { KEY_POLICY } from "./s3-probes.ts";

const LARGE = `/files/${BUCKETS.large}/`;
const CAPPED = { isCapped: true };
const BLOB = "a standalone blob";
const BLOB_HASH = `sha1:${hash("sha1", BLOB)}`;

const KEY_BY_BUCKET = {
  [BUCKETS.large]: objectKeyAt(8),
  [BUCKETS.hot]: HOT_KEY,
  [BUCKETS.versioned]: HOT_KEY,
  [BUCKETS.queue]: WAITING_JOB,
};

const OBJECT_PROBES = [
  ...Object.entries(KEY_BY_BUCKET).flatMap(([bucket, key]) => [
    http(`PUT /files/${bucket}/${key}`, { body: "data" }),
    http(`GET /files/${bucket}/${key}`),
    http(`GET /files/${bucket}/${key}?as_of={recent}`),
    http(`DELETE /files/${bucket}/${key}`),
    http(`GET /files/${bucket}/?deleted&limit=100`),
    http(`POST /files/${bucket}/${key}?undelete`),
    http(`GET /files/${bucket}/`),
    http(`GET /files/${bucket}/?versions&limit=100`),
    http(`GET /files/${bucket}/?versions&limit=1&prefix=${key}`, { captures: /"version_id":"(?<version>\w+)/ }),
    http(`GET /files/${bucket}/${key}?version_id={version}`),
    http(`POST /files/${bucket}/${key}?restore={version}`),
    http(`GET /files/${bucket}/?as_of={recent}&limit=100`, CAPPED),
    http(`GET /files/${bucket}/?as_of={recent}&changes`, CAPPED),
    http(`GET /files/${bucket}/?events`),
    http(`GET /files/${bucket}/?events&cursor={recent}&limit=100`, CAPPED),
    http(`GET /files/${bucket}/?share=${key}`),
    page(`GET /files/${bucket}/?limit=2`),
    page(`GET /files/${bucket}/?deleted&limit=100`),
    page(`GET /files/${bucket}/?as_of={recent}&prefix=${key.replace(/[^/]*$/, "")}`, CAPPED),
    page(`GET /files/${bucket}/?details=${key}`),
    page(`GET /files/${bucket}/?settings`),
  ]),
  page(`GET ${LARGE}?prefix=00001/&sort=size`),
  page(`GET ${LARGE}?search=00001/&match=start`),
  http(`GET ${LARGE}?archive&prefix=00001/`),
  http(`POST ${LARGE}parts?uploads`, { captures: /"upload":"(?<upload>\w+)/ }),
  http(`PUT ${LARGE}parts?upload={upload}&part=1`, { body: "part" }),
  http(`POST ${LARGE}parts?upload={upload}`, { body: { parts: [hash("sha1", "part")] } }),
  http(`PUT ${LARGE}`, { body: { ttl: null } }),
  http(`POST ${LARGE}?create`),
  form("POST /files/", { bucket: "brief" }),
  form("POST /files/brief/?delete", { confirm: "brief" }),
  http("GET /files/"),
];

const BLOB_PROBES = [
  http("POST /", { body: "banned in round {round}", captures: /(?<banned>sha1:\w+)/ }),
  http("DELETE /file/{banned}/"),
  http("POST /upload/", { body: BLOB }),
  http(`PUT /file/${BLOB_HASH}/`, { body: BLOB }),
  http(`GET /file/${BLOB_HASH}/`),
  http(`GET /file/${BLOB_HASH}/copies/`),
  http(`GET /share/${BLOB_HASH}/`),
  http("POST /backup/missing/", { body: { keys: [BLOB_HASH] } }),
  http("POST /blobs/clean-up/", { body: { older_than_ms: 0 }, captures: /"run":"(?<run>[\w-]+)/ }),
  http("POST /blobs/clean-up/delete/", {
    headers: { "content-type": "application/json" },
    body: JSON.stringify({ run: "{run}", keys: [BLOB_HASH], dry_run: true }),
  }),
  http("POST /blobs/clean-up/keep/", { body: { keys: [BLOB_HASH] } }),
  http("PUT /cache/entry", { body: "artifact" }),
  http("GET /cache/entry"),
  http("PROPFIND /cache/entry", { headers: { depth: "0" } }),
  http("OPTIONS /cache/entry"),
  http("POST /cache/v8/artifacts/events", { body: [] }),
  http("DELETE /cache/entry"),
];

const PAGES = "/files/ /upload/ /join/ /config/ /log/ /login/ /logout/ /placement/ /keys/ /assets/style.css";
const REPORTS = "/status/ /healthz /readyz /openapi.json /webhooks/ /policies/ /backup-state/";

const OPERATOR_PROBES = [
  ...PAGES.split(" ").map((path) => page(`GET ${path}`)),
  ...REPORTS.split(" ").map((path) => http(`GET ${path}`)),
  page("GET /", CAPPED),
  http("GET /status/?notices", CAPPED),
  http("GET /metrics", CAPPED),
  form("POST /login/", { ...ROOT }),
  form("POST /logout/", {}),
  http("POST /policies/", { body: { name: "viewing", policy: KEY_POLICY } }),
  http("POST /keys/", { body: { name: "viewer", right: "read", buckets: [BUCKETS.hot], policies: "viewing" } }),
  page("GET /keys/?name=viewer"),
  http(`GET /keys/can/?name=viewer&action=s3:GetObject&place=${BUCKETS.large}/key`),
  http("POST /keys/change/", { body: { name: "viewer", change: "disable" } }),
  http("POST /keys/remove/", { body: { name: "viewer" } }),
  http("POST /policies/remove/", { body: { name: "viewing" } }),
  http("POST /workers/scrub/pause/", { body: {} }),
  http("POST /drain/", { body: { cancel: true } }),
  http("POST /backup-state/", { body: { id: "probe", state: "ended" } }),
  http("POST /backup/", { body: `${JSON.stringify({ bucket: "restored", settings: DEFAULTS })}\n` }),
  http("POST /import/", { body: `${JSON.stringify({ action: "list", bucket: BUCKETS.versioned, from: "" })}\n` }),
  http(`GET /backup/${BLOB_HASH}/?size=1&blob=${BLOB.length}`),
  http(`PUT /backup/${BLOB_HASH}/`, { body: BLOB }),
];

const PEER_PROBES = [
  peer(`POST ${PATH.local}`, { body: BLOB }),
  peer(`PUT /local/${BLOB_HASH}/`, { body: BLOB }),
  peer(`GET /local/${BLOB_HASH}/`),
  peer(`DELETE /local/sha1:${hash("sha1", "a blob that was never stored")}/`),
  peer(`POST ${PATH.has}`, { body: { keys: [BLOB_HASH] } }),
  peer(`POST ${PATH.action}`, { body: { digest: "unknown" } }),
  peer(`POST ${PATH.uploads}`, { body: {} }),
  peer(`POST ${PATH.cleanUp}`, { body: { step: "begin", olderThanMs: 0, members: "" } }),
  peer(`POST ${PATH.describe}`, { body: { keys: [BLOB_HASH] } }),
  peer(`POST ${PATH.keys}`, { body: { range: [FIRST_KEY, null] } }),
  peer(`POST ${PATH.digests}`, { body: { ranges: [[FIRST_KEY, FIRST_KEY.replace(":00", ":01")]] } }),
  peer(`POST ${PATH.vouch}`, { body: { nonce: "1", ring: "", replication: 1, max_replication: 1, keys: [BLOB_HASH] } }),
  ...[BUCKETS.large, BUCKETS.versioned].map((bucket) =>
    peer(`POST ${PATH.compareMetadata}`, { body: { after: { bucket, name: "" }, until: null, digest: "" } }),
  ),
  peer(`POST ${PATH.encryption}`),
  peer(`POST ${PATH.table}`),
  peer(`POST ${PATH.overview}`),
];

export const HTTP_PROBES = [...OBJECT_PROBES, ...BLOB_PROBES, ...OPERATOR_PROBES, ...PEER_PROBES];
