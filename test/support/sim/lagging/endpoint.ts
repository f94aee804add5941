import { createServer, type IncomingMessage, type Server } from "node:http";
import { duplexPair } from "node:stream";
import { Dashboard } from "../../../../src/api/console/dashboard/dashboard.ts";
import { releaseMemory } from "../../../../src/api/http/transfer/request-memory.ts";
import { createRequestHandler } from "../../../../src/api/main/request-handler.ts";
import { s3Handler } from "../../../../src/api/s3/handler.ts";
import { Seals } from "../../../../src/model/iam/seal.ts";
import { buildAccess } from "../../../../src/server/node/access.ts";
import { baseContext, mainPortContexts, type Parts, s3Context } from "../../../../src/server/node/contexts.ts";
import { buildEvents } from "../../../../src/server/node/events.ts";
import { SeededRandom } from "../../fakes/seeded-random.ts";
import { type Answered, type Credentials, sendRaw, signedHeaders, type ToSend } from "../../s3/signed-request.ts";
import type { NodeRun } from "../node-run.ts";

/** Only names the host in requests and signatures. No socket is opened. */
const URL = "http://localhost";

/** Shared by all nodes, because deriving the key is slow on purpose. */
const SEALS = new Seals(["simulated"], new SeededRandom(1));

export interface Request extends ToSend {
  readonly port: "s3" | "main";
  /** Null for an anonymous request. */
  readonly who: Credentials | null;
}

/** The production handlers and access layer of a simulated node, behind HTTP connections in memory. */
export class Endpoint {
  private readonly run: NodeRun;
  private readonly servers: Record<Request["port"], Server>;

  constructor(run: NodeRun) {
    const guards = buildAccess(run.parts, () => undefined);
    guards.storedKeys.seals = SEALS;
    guards.keysWorker.start();
    const parts = { ...run.parts, ...buildEvents(run.parts), guards, bound: { port: 0 } } as Parts;
    const base = baseContext(parts);
    const status = { ...run.status, ...base };
    this.run = run;
    this.servers = {
      s3: createServer(s3Handler(s3Context(parts, base, status))),
      main: createServer(createRequestHandler(mainPortContexts(parts, base, status, new Dashboard(status)))),
    };
    this.releaseMemoryAtDeath();
  }

  /** All simulated nodes share the memory budget of this process, and the handlers of a dead node never end. */
  private releaseMemoryAtDeath(): void {
    const unanswered = new Set<IncomingMessage>();
    for (const server of Object.values(this.servers)) {
      server.prependListener("request", (req, res) => {
        unanswered.add(req);
        res.once("finish", () => unanswered.delete(req));
      });
    }
    void this.run.ended.then(() => unanswered.forEach(releaseMemory));
  }

  send(request: Request): Promise<Answered> {
    const [clientEnd, serverEnd] = duplexPair();
    // Socket timeouts would follow the real clock.
    Object.assign(serverEnd, { remoteAddress: "127.0.0.1", setTimeout: () => serverEnd });
    serverEnd.once("close", () => clientEnd.push(null));
    this.servers[request.port].emit("connection", serverEnd);
    const headers = { host: "localhost", ...request.headers, ...this.authorization(request) };
    return sendRaw(URL, { ...request, headers }, { createConnection: () => clientEnd }).finally(() =>
      serverEnd.destroy(),
    );
  }

  private authorization(request: Request): Record<string, string> {
    const { who, port } = request;
    if (!who) return {};
    if (port === "s3") return signedHeaders(URL, request, who, this.run.clock.wallMs());
    return { authorization: `Basic ${btoa(`${who.name}:${who.secret}`)}` };
  }
}
