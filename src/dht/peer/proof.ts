/**
 * A node's requests carry the node secret, which reads and writes all data. So each new connection begins with a
 * challenge, and is used only if the other side answers it with an HMAC under that secret (decision 095).
 */
import { createHmac, timingSafeEqual } from "node:crypto";
import { type IncomingMessage, type RequestListener, request } from "node:http";
import type { Socket } from "node:net";
import type { buildConnector } from "undici";
import { type Clock, withGrace } from "../../core/async/clock.ts";
import { PEER_STALL_TIMEOUT_MS } from "../../core/limits.ts";
import { SystemRandom } from "../../core/random.ts";
import { HEADER, PATH } from "./protocol.ts";

/** Nodes up to version 0.10 know no challenge. They answer 403 at this path, whatever their settings. */
const CHALLENGE_PATH = `${PATH.local}sha1:${"0".repeat(40)}/`;

/** The answer of a node that has other secrets. */
const NO_PROOF = "none";

const PROBLEMS = {
  otherSecret: "it rejects the cluster secret: CASK_CLUSTER_SECRET must be the same on all nodes",
  olderNode: "it can't prove that it has the cluster secret. If it runs cask 0.10 or older, upgrade it first",
  otherProgram: "it does not prove that it has the cluster secret: is it a cask node?",
} as const;

export class Unproven extends Error {
  readonly kind: keyof typeof PROBLEMS;

  constructor(kind: keyof typeof PROBLEMS) {
    super(PROBLEMS[kind]);
    this.kind = kind;
  }
}

interface Challenger {
  readonly nodeSecret: () => string;
  readonly baseUrl: string;
  readonly clock: Clock;
}

/** Returns a connector for undici that fails with `Unproven`, unless a node of this cluster is at the base URL. */
export function requiringProof(connect: buildConnector.connector, challenger: Challenger): buildConnector.connector {
  return (address, callback) =>
    connect(address, (error, socket) => {
      if (error) return callback(error, null);
      demandProof(socket, challenger).then(
        (answer) => {
          if (!socket.destroyed && answer.headers.connection !== "close") return callback(null, socket);
          // Some proxies allow only one request on a connection.
          socket.destroy();
          connect(address, callback);
        },
        (failure: Error) => {
          socket.destroy();
          callback(failure, null);
        },
      );
    });
}

async function demandProof(socket: Socket, challenger: Challenger): Promise<IncomingMessage> {
  const secret = challenger.nodeSecret();
  const nonce = new SystemRandom().hex(16);
  const answer = await sendChallenge(socket, challengeOf(secret, nonce), challenger);
  const proof = answer.headers[HEADER.proof];
  if (isEqual(proof, proofOf(secret, nonce))) return answer;
  if (proof === NO_PROOF) throw new Unproven("otherSecret");
  throw new Unproven(answer.statusCode === 403 ? "olderNode" : "otherProgram");
}

/** Resolves when the socket is free for the next request. */
function sendChallenge(socket: Socket, challenge: string, { baseUrl, clock }: Challenger): Promise<IncomingMessage> {
  const { host, pathname } = new URL(baseUrl + CHALLENGE_PATH);
  const headers = { host, connection: "keep-alive", [HEADER.challenge]: challenge };
  const { promise, resolve, reject } = Promise.withResolvers<IncomingMessage>();
  const asked = request({ method: "HEAD", path: pathname, headers, createConnection: () => socket });
  asked.on("response", (answer) => {
    answer.resume();
    asked.on("close", () => resolve(answer));
  });
  asked.on("error", reject).end();
  const cancel = clock.timer(withGrace(clock, PEER_STALL_TIMEOUT_MS), () =>
    asked.destroy(new Error("connect timeout")),
  );
  return promise.finally(cancel);
}

/** Answers challenges, and leaves all other requests to `handler`. `nodeSecrets`: those that this node accepts. */
export function answeringChallenges(
  handler: RequestListener,
  nodeSecrets: () => readonly string[],
  onRefused?: (req: IncomingMessage) => void,
): RequestListener {
  return (req, res) => {
    const challenge = req.headers[HEADER.challenge];
    if (typeof challenge !== "string") return handler(req, res);
    const [nonce = ""] = challenge.split(".");
    const secret = nodeSecrets().find((each) => isEqual(challenge, challengeOf(each, nonce)));
    if (secret === undefined) onRefused?.(req);
    const proof = secret === undefined ? NO_PROOF : proofOf(secret, nonce);
    const headers = { [HEADER.proof]: proof, "content-length": 0, "cache-control": "no-store" };
    res.writeHead(secret === undefined ? 403 : 200, headers).end();
  };
}

/** A challenge is signed too. Otherwise any client could get a proof, and try passwords against it at leisure. */
function challengeOf(secret: string, nonce: string): string {
  return `${nonce}.${hmac(secret, `challenge ${nonce}`)}`;
}

function proofOf(secret: string, nonce: string): string {
  return hmac(secret, `proof ${nonce}`);
}

function hmac(secret: string, text: string): string {
  return createHmac("sha256", secret).update(text).digest("hex");
}

function isEqual(given: unknown, expected: string): boolean {
  const one = Buffer.from(String(given));
  const other = Buffer.from(expected);
  return one.length === other.length && timingSafeEqual(one, other);
}
