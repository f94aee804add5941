import { CaskError } from "../../core/errors.ts";
import { isKey, type Key } from "../../core/key.ts";
import type { KeyDigest, KeyRange } from "../../core/key-range.ts";
import {
  DIGEST_RANGES_MAX_COUNT,
  HAS_KEYS_MAX_COUNT,
  KEYS_PAGE_MAX_COUNT,
  VOUCH_KEYS_MAX_COUNT,
} from "../../core/limits.ts";
import type { HasOptions, KeysPage, ReplicaDescription, ReplicaStatus, Vouch, VouchRequest } from "./peer.ts";
import { fieldsOf, isAmount, type Json } from "./protocol.ts";

/** JSON bodies of the requests about replicas that nodes send to each other, for both sides. */

/** `POST /local/has/`: `{"keys": [...]}`. The response: `{"holdings": [...]}`, in that order. */
export function parseHasRequest(json: Json): Key[] {
  return parseKeys(json, HAS_KEYS_MAX_COUNT);
}

export function parseHasOptions(json: Json): HasOptions {
  return { trustsInventory: json["trustsInventory"] === true };
}

export function parseStatuses(json: Json, expected: number): ReplicaStatus[] {
  return listIn(json, "holdings", expected).map(parseStatus);
}

/** What is not understood counts as "unknown". */
export function parseStatus(value: unknown): ReplicaStatus {
  const { inTransit, deleted, tombstone } = fieldsOf(value);
  const { run, memberCount, isPartial } = fieldsOf(tombstone);
  const partial = isPartial === true && ({ isPartial } as const);
  return {
    ...parseStoredStatus(value),
    ...(inTransit === true && { inTransit }),
    ...((deleted === "collected" || deleted === "banned") && { deleted }),
    ...(isAmount(run) && isAmount(memberCount) && { tombstone: { run, memberCount, ...partial } }),
  };
}

function parseStoredStatus(value: unknown): ReplicaStatus {
  const { state, store: volume, members, epoch, sizeBytes, verifiedAtMs, reason, lacking, wasStored } = fieldsOf(value);
  const store = shortText(volume);
  if (state === "absent") {
    const known = shortText(members);
    return {
      state,
      ...(store !== "" && { store }),
      ...(known !== "" && { members: known }),
      ...(isCount(epoch) && { epoch }),
    };
  }
  if (state === "present" && isAmount(sizeBytes)) {
    return { state, sizeBytes, verifiedAtMs: isAmount(verifiedAtMs) ? verifiedAtMs : null, store };
  }
  return {
    state: "unknown",
    reason: reasonOf(reason),
    ...(lacking === true ? { lacking } : {}),
    ...(wasStored === true ? { wasStored } : {}),
  };
}

/**
 * `POST /local/describe/` takes keys as `has` does. The response: `{"replicas":[{"sizeBytes","isObjectData"} | null]}`.
 */
export function parseDescriptions(json: Json, expected: number): (ReplicaDescription | null)[] {
  return listIn(json, "replicas", expected).map((value) => {
    const { sizeBytes, isObjectData } = fieldsOf(value);
    return isCount(sizeBytes) && typeof isObjectData === "boolean" ? { sizeBytes, isObjectData } : null;
  });
}

/** `POST /local/vouch/`: `{"nonce","replication","max_replication","ring","keys":[...]}`. */
export function vouchJson(request: VouchRequest): Json {
  const { nonce, replication, maxReplication, ring, keys } = request;
  return { nonce, replication, max_replication: maxReplication, ring, keys };
}

export function parseVouchRequest(json: Json): VouchRequest {
  const { nonce, ring, replication, max_replication } = json;
  if (!isShortText(nonce) || nonce === "" || !isShortText(ring) || !isCount(replication) || !isCount(max_replication)) {
    throw new CaskError("BAD_REQUEST", "vouch: expected nonce, replication, max_replication, ring and keys");
  }
  const keys = parseKeys(json, VOUCH_KEYS_MAX_COUNT);
  return { nonce, ring, replication, maxReplication: max_replication, keys };
}

/**
 * The response: `{"nonce","vouches":[{"vouched":true,"store"} | {"vouched":false,"reason"}]}`.
 * Everything that is not clearly a vouch is a refusal.
 */
export function parseVouches(json: Json, { nonce, keys }: VouchRequest): Vouch[] {
  if (json["nonce"] !== nonce) throw notUnderstood("vouches for another request");
  return listIn(json, "vouches", keys.length).map((value): Vouch => {
    const { vouched, store, reason } = fieldsOf(value);
    if (vouched === true && isShortText(store) && store !== "") return { vouched, store };
    return { vouched: false, reason: reasonOf(reason) };
  });
}

/** `POST /local/digests/`: `{"ranges":[[from, to|null], ...]}`. */
export function rangesJson(ranges: readonly KeyRange[]): Json {
  return { ranges: ranges.map(({ from, to }) => [from, to ?? null]) };
}

export function parseRanges(json: Json): KeyRange[] {
  const ranges = json["ranges"];
  if (!Array.isArray(ranges) || ranges.length > DIGEST_RANGES_MAX_COUNT) {
    throw new CaskError("BAD_REQUEST", `ranges: expected a list of at most ${DIGEST_RANGES_MAX_COUNT}`);
  }
  return ranges.map(parseRange);
}

function parseRange(value: unknown): KeyRange {
  const [from, to] = Array.isArray(value) ? (value as unknown[]) : [];
  if (typeof from === "string" && isKey(from)) {
    if (to === null || to === undefined) return { from, to: undefined };
    if (typeof to === "string" && isKey(to) && to > from) return { from, to };
  }
  throw new CaskError("BAD_REQUEST", "range: expected [key, later key or null]");
}

/** The response: `{"digests":[[count, sum], ...]}`, in the order of the ranges. */
export function digestsJson(digests: readonly KeyDigest[]): Json {
  return { digests: digests.map(({ count, sum }) => [count, sum]) };
}

export function parseDigests(json: Json, expected: number): KeyDigest[] {
  return listIn(json, "digests", expected).map((value) => {
    const [count, sum] = Array.isArray(value) ? (value as unknown[]) : [];
    if (!isCount(count) || !isShortText(sum)) throw notUnderstood("an invalid digest");
    return { count, sum };
  });
}

/** `POST /local/keys/`: `{"range":[from, to|null]}`. Response: `{"keys":[...],"more":false}`. */
export function parseRangeRequest(json: Json): KeyRange {
  return parseRange(json["range"]);
}

export function rangeJson({ from, to }: KeyRange): Json {
  return { range: [from, to ?? null] };
}

export function parseKeysPage(json: Json, range: KeyRange): KeysPage {
  const keys = keysIn(json, KEYS_PAGE_MAX_COUNT);
  if (!keys) throw notUnderstood("no list of keys");
  const isRight = keys.every(
    (key, i) =>
      key >= range.from && (range.to === undefined || key < range.to) && (i === 0 || key > (keys[i - 1] as Key)),
  );
  if (!isRight || (json["more"] === true && keys.length === 0)) throw notUnderstood("keys that were not requested");
  return { keys, more: json["more"] === true };
}

function listIn(json: Json, name: string, expected: number): unknown[] {
  const list = json[name];
  if (Array.isArray(list) && list.length === expected) return list;
  throw notUnderstood(`a wrong number of ${name}`);
}

function parseKeys(json: Json, maxCount: number): Key[] {
  const keys = keysIn(json, maxCount);
  if (keys) return keys;
  throw new CaskError("BAD_REQUEST", `keys: expected a list of at most ${maxCount} keys`);
}

function keysIn(json: Json, maxCount: number): Key[] | null {
  const keys = json["keys"];
  const isList = Array.isArray(keys) && keys.length <= maxCount;
  return isList && keys.every((key) => typeof key === "string" && isKey(key)) ? (keys as Key[]) : null;
}

function reasonOf(value: unknown): string {
  return typeof value === "string" ? value.slice(0, 300) : "unexpected response";
}

function shortText(value: unknown): string {
  return typeof value === "string" ? value.slice(0, 64) : "";
}

function isShortText(value: unknown): value is string {
  return typeof value === "string" && value.length <= 64;
}

function isCount(value: unknown): value is number {
  return typeof value === "number" && Number.isSafeInteger(value) && value >= 0;
}

function notUnderstood(what: string): CaskError {
  return new CaskError("PEER_FAILED", `unexpected response: ${what}`);
}
