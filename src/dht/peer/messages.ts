import type { Json } from "./protocol.ts";

/** A kind of request that a higher layer sends to other nodes, as JSON. This layer knows nothing of its meaning. */
export interface Message<Request, Answer> {
  readonly path: string;
  parseRequest(json: Json): Request;
  parseAnswer(json: Json): Answer;
  /** The limit of the answer, or of each of its parts. By default SMALL_BODY_MAX_BYTES. */
  readonly maxBytes?: number;
  /** How long the other node may be silent. By default PEER_STALL_TIMEOUT_MS. */
  readonly stallMs?: number;
}

/** One line of a long answer. Only the last one has `end`. */
export interface AnswerPart {
  readonly end?: unknown;
}

/** Carries messages to another node. Each call ends with an answer, an error or a timeout; `signal` ends it earlier. */
export interface Messenger {
  ask<Request, Answer>(message: Message<Request, Answer>, request: Request, signal?: AbortSignal): Promise<Answer>;
  /** For an answer of any length. Resolves with the result of `use`, which may take any time for each part. */
  askInParts<Request, Part extends AnswerPart, T>(
    message: Message<Request, Part>,
    request: Request,
    use: (parts: AsyncIterable<Part>) => Promise<T>,
  ): Promise<T>;
}
