import type { IncomingMessage, RequestListener, ServerResponse } from "node:http";
import { pipeline } from "node:stream";
import { sendJson } from "../../api/http/transfer/responses.ts";
import { pathOf, pathTo, routeAt } from "../../api/schemas/routes.ts";
import type { Clock } from "../../core/async/clock.ts";
import { SharedRun } from "../../core/async/shared-run.ts";
import type { DriveSockets } from "../../dht/peer/drive-sockets.ts";
import { PATH } from "../../dht/peer/protocol.ts";
import { type FirstNode, requestMetrics } from "./supervised.ts";

const METRICS_WAIT_MS = 5_000;

/** A forwarded request fails if no byte moves for this time. */
const FORWARD_IDLE_MS = 120_000;

/** Routes with which an operator means one node, and not the cluster. */
const NODE_ROUTES = ["drain", "workers", "files-found"];

export interface MachineAddressOptions {
  readonly port: number;
  readonly driveIndex: number;
  readonly driveSockets?: DriveSockets | undefined;
}

/**
 * The main port of a machine with several drives, as one of its nodes sees it. It is also the port of the
 * first drive's node. While that drive fails or catches up, another node stands in: it serves clients, and forwards the
 * rest.
 */
export class MachineAddress {
  readonly port: number;
  readonly driveIndex: number;
  /** Whether this is the node of the first drive. */
  readonly isOwn: boolean;
  /** Only with TLS. */
  readonly driveSockets: DriveSockets | undefined;
  firstNode: FirstNode = null;
  private readonly gathering: SharedRun<string | null>;

  constructor({ port, driveIndex, driveSockets }: MachineAddressOptions, clock: Clock) {
    this.port = port;
    this.driveIndex = driveIndex;
    this.isOwn = driveIndex === 0;
    this.driveSockets = driveSockets;
    this.gathering = new SharedRun(() => requestMetrics(process, clock, METRICS_WAIT_MS));
  }

  /** The metrics of all drives, or null if the supervisor does not answer. */
  metrics(): Promise<string | null> {
    return this.gathering.run();
  }

  /** Wraps the handler of the main port. `needsStandIn` is about this node. */
  wrap(handler: RequestListener, needsStandIn: () => boolean): RequestListener {
    return (req, res) => {
      const standsIn = !this.isOwn && req.socket.localPort === this.port;
      // The supervisor lends the port to the best node, so a new connection reaches whichever that is by then.
      if (standsIn || (this.isOwn && needsStandIn())) res.shouldKeepAlive = false;
      if (standsIn) this.standIn(handler, req, res);
      else handler(req, res);
    };
  }

  /** While this node refuses uploads, its S3 clients must reconnect, and so get another node. */
  wrapS3(handler: RequestListener, refusesUploads: () => boolean): RequestListener {
    return (req, res) => {
      if (refusesUploads()) res.shouldKeepAlive = false;
      handler(req, res);
    };
  }

  private standIn(handler: RequestListener, req: IncomingMessage, res: ServerResponse): void {
    const { firstNode } = this;
    const isFromPeer = req.url === PATH.heartbeat || req.url?.startsWith(PATH.local);
    const isNodeStatus = req.url === pathTo("status") && firstNode?.isResponsive;
    if (!isFromPeer && !isNodeStatus && !NODE_ROUTES.includes(routeAt(pathOf(req))?.name ?? "")) handler(req, res);
    else if (firstNode) forward(req, res, firstNode.port);
    else if (isFromPeer) res.destroy();
    else {
      const message = "the node of this machine's first drive is down. The log of the machine says why";
      sendJson(res, 503, { error: { code: "DONT_KNOW", message } });
    }
  }
}

function forward(req: IncomingMessage, res: ServerResponse, port: number): void {
  const { request } =
    "encrypted" in req.socket ? process.getBuiltinModule("node:https") : process.getBuiltinModule("node:http");
  // The port is on the loopback interface, for which the certificate is not made.
  const target = { host: "127.0.0.1", port, rejectUnauthorized: false, agent: false, timeout: FORWARD_IDLE_MS };
  const forwarded = request({ ...target, method: req.method, path: req.url, headers: req.headers }, (answer) => {
    res.writeHead(answer.statusCode as number, { ...answer.headers, connection: "close" });
    pipeline(answer, res, () => undefined);
  });
  forwarded.on("information", ({ statusCode }) => statusCode === 102 && res.writeProcessing());
  forwarded.on("error", () => res.destroy()).on("timeout", () => res.destroy());
  res.on("close", () => forwarded.destroy());
  req.pipe(forwarded);
}
