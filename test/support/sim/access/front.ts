import { EventEmitter } from "node:events";
import type { IncomingMessage, ServerResponse } from "node:http";
import { queryIn } from "../../../../src/api/access/route-questions.ts";
import { answerBucket } from "../../../../src/api/main/objects/list-objects.ts";
import { answerObjects, answerPublic } from "../../../../src/api/main/objects/objects.ts";
import { routeAt } from "../../../../src/api/schemas/routes.ts";
import { Actions } from "../../../../src/api/serving/actions.ts";
import type { ObjectApiContext } from "../../../../src/api/serving/context.ts";
import { silentLogger } from "../../../../src/core/log.ts";
import { Seals } from "../../../../src/model/iam/seal.ts";
import { buildAccess } from "../../../../src/server/node/access.ts";
import { SeededRandom } from "../../fakes/seeded-random.ts";
import type { NamesNode } from "../protocol/names-node.ts";
import type { World } from "../protocol/world.ts";

export type Headers = Record<string, string>;

export const basic = (name: string, secret: string): Headers => ({
  authorization: `Basic ${btoa(`${name}:${secret}`)}`,
});
export const AS_BOSS = basic("boss", "secret-of-boss");

const CONFIG = {
  CASK_CLUSTER_SECRET: "a-cluster-secret",
  CASK_ACCESS_KEYS: [{ name: "boss", secret: "secret-of-boss", right: "admin", buckets: null }],
  CASK_BASE_URL: "http://node",
  CASK_ALLOWED_HOSTS: [],
  CASK_TRUSTED_PROXIES: [],
  CASK_CACHE_SPACES: [],
  CASK_OPENID_URL: "http://issuer.invalid/", // never asked: the simulator issues the credentials itself
  CASK_OPENID_AUDIENCE: "cask",
  CASK_OPENID_RULES: [],
};

/** Shared by all nodes, because deriving the key is slow on purpose. */
const SEALS = new Seals([CONFIG.CASK_CLUSTER_SECRET], new SeededRandom(1));

/** A real stream would end in a later tick of the process, which the simulated clock does not wait for. */
function emptyBody(): EventEmitter {
  const body = new EventEmitter();
  return body.on("newListener", (event) => {
    if (event === "end") queueMicrotask(() => body.emit("end"));
  });
}

export type Front = ReturnType<typeof openFront>;

/** The production code for authentication, authorization and `/files/`, above a simulated node and without sockets. */
export function openFront(node: NamesNode, { random }: World) {
  const { objects, metastore, replicator, process: clock } = node;
  const parts = {
    wiring: node.wiring,
    ...{ config: CONFIG, metastore, clock, random, log: silentLogger(), machine: {} },
    replicas: { identity: node.host },
    members: { cluster: { view: () => node.view(), keyComparison: { closedBecause: null } } },
    objectLayer: { objects, replicator },
  };
  const guards = buildAccess(parts as never, () => undefined);
  guards.storedKeys.seals = SEALS;
  guards.keysWorker.start();
  objects.content = () =>
    ({ size: async () => 1, open: async () => ({ kind: "whole", bytes: Buffer.alloc(1), sizeBytes: 1 }) }) as never;
  const { access, logins } = guards;
  const others = { metrics: { uploads: { inc: () => undefined } }, multipart: { abortAll: async () => undefined } };
  const actions = new Actions({ access, cluster: parts.members.cluster, clock, random });
  const limits = { maxUploadBytes: 1, readTimeoutMs: 60_000 };
  const context = { objects, access, actions, clock, ...limits, ...others } as unknown as ObjectApiContext;

  /** Takes the steps of `createRequestHandler`. Rejects with the error that the client would get. */
  const send = async (request: string, headers: Headers) => {
    const [method, url = ""] = request.split(" ");
    const req = Object.assign(emptyBody(), { method, url, headers: { ...headers }, socket: {} }) as IncomingMessage;
    const answer = { headers: {} as Headers, body: "" };
    const res = {
      req,
      once: () => res,
      getHeader: () => undefined,
      setHeader: () => res,
      writeHead: (_status: number, given: Headers) => Object.assign(answer.headers, given) && res,
      end: (body = "") => Object.assign(answer, { body }),
    } as unknown as ServerResponse;
    const bucket = url.split("/")[2] as string;
    await access.prepare(bucket);
    try {
      logins.admit(req);
      access.checkRoute(req, routeAt(url.split("?")[0] as string));
    } catch (refusal) {
      return answerPublic(context, req, res, refusal).then(() => answer);
    }
    await (url.includes("/?")
      ? answerBucket({ context, req, res }, bucket, queryIn(req))
      : answerObjects(context, req, res));
    return answer;
  };
  return { ...guards, objects, clock, send };
}
