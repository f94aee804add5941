/**
 * A learner fetches every few seconds. The request and the answer list all nodes, and in an idle cluster, only their
 * times change. So both sides keep the last exchange, and send a repetition as a digest. That shortens the messages on
 * the wire, and changes nothing for the code that reads them.
 */

import { hash } from "node:crypto";
import { LRUCache } from "lru-cache";
import { CaskError, PeerRefusal } from "../../../core/errors.ts";
import { MEMBERS_MAX_COUNT, MIB, SMALL_CLUSTER_MAX_COUNT } from "../../../core/limits.ts";
import type { Messenger } from "../../../dht/peer/messages.ts";
import { fieldsOf, type Json } from "../../../dht/peer/protocol.ts";
import { FETCH_CHANGES } from "./messages.ts";
import type { ChangesPart, ChangesRequest } from "./replication-protocol.ts";

const KEPT_MAX_CHARS = 4 * MIB;

/** The fetches of this node from one peer. */
export class RepeatedFetches {
  /** `ids`: the digests by which the peer knows the two. */
  private last: { readonly request: string; readonly answer: Json; readonly ids: unknown } | undefined;

  async ask<T>(peer: Messenger, request: ChangesRequest, use: (parts: AsyncIterable<ChangesPart>) => Promise<T>) {
    if (!mayRepeat(request)) return peer.askInParts(FETCH_CHANGES, request, use);
    const { last } = this;
    this.last = undefined;
    const text = timeless(request);
    const parseAnswer = (json: Json) => {
      const isRepeated = last && json["end"] === undefined && json["wallMs"] !== undefined;
      const answer = isRepeated ? { end: { ...fieldsOf(last.answer["end"]), wallMs: json["wallMs"] } } : json;
      if (json["ids"] !== undefined) this.last = { request: text, answer, ids: json["ids"] };
      return FETCH_CHANGES.parseAnswer({ versions: [], ...answer });
    };
    const send = (json: object) => peer.askInParts({ ...FETCH_CHANGES, parseAnswer }, json as ChangesRequest, use);
    if (last?.request !== text) return send(request);
    return send({ repeats: last.ids, wallMs: request.wallMs }).catch((error: unknown) => {
      // The peer has restarted, perhaps with an earlier release.
      const isUnknown = error instanceof PeerRefusal && ["PRECONDITION_FAILED", "BAD_REQUEST"].includes(error.peerCode);
      if (isUnknown) return send(request);
      throw error;
    });
  }
}

/** The other side. */
export class RepeatedAnswers {
  /** By their digests. */
  private readonly requests = new LRUCache<string, string>({
    max: 2 * MEMBERS_MAX_COUNT,
    maxSize: KEPT_MAX_CHARS,
    sizeCalculation: (text) => text.length,
  });

  /** Returns the request in full. Throws PRECONDITION_FAILED if it repeats one that is forgotten. */
  expand(json: Json): Json {
    if (json["repeats"] === undefined) return json;
    const text = this.requests.get(String(fieldsOf(json["repeats"])["request"]));
    if (text === undefined) throw new CaskError("PRECONDITION_FAILED", "the repeated request is not known");
    return { ...JSON.parse(text), wallMs: json["wallMs"], repeats: json["repeats"] };
  }

  /** Returns a part of the answer as it is sent. `json` is the result of `expand`. */
  shorten(part: ChangesPart, request: ChangesRequest, json: Json): object {
    const { versions, end, ...more } = part;
    const isIdle = versions.length === 0 && Object.values(more).every((value) => value === undefined);
    if (!end || !isIdle || !mayRepeat(request)) return part;
    const text = timeless(request);
    const ids = { request: hash("sha256", text, "base64url"), answer: hash("sha256", timeless(end), "base64url") };
    this.requests.set(ids.request, text);
    return fieldsOf(json["repeats"])["answer"] === ids.answer ? { wallMs: end.wallMs, ids } : { ...part, ids };
  }
}

/** The others are short, or belong to requests of clients. */
function mayRepeat({ header, wantsCurrent }: ChangesRequest): boolean {
  return !wantsCurrent && Object.keys(header.seats).length > SMALL_CLUSTER_MAX_COUNT;
}

function timeless(message: object): string {
  return JSON.stringify({ ...message, wallMs: undefined });
}
