import type { RequestListener } from "node:http";
import { SecretCheck } from "../../../api/access/secret-check.ts";
import { escapeHtml } from "../../../api/http/html.ts";
import { HttpServer } from "../../../api/http/server/server.ts";
import { RETRY_AFTER_SECONDS, sendJson } from "../../../api/http/transfer/responses.ts";
import { pathOf } from "../../../api/schemas/routes.ts";
import type { Config } from "../../../config/config.ts";
import type { Clock } from "../../../core/async/clock.ts";
import { silentLogger } from "../../../core/log.ts";
import { secretsOf } from "../../../dht/node/settings.ts";
import { answeringChallenges } from "../../../dht/peer/proof.ts";
import { deriveNodeSecret, HEADER } from "../../../dht/peer/protocol.ts";
import { Certificates } from "../../node/certificates.ts";
import { type Founder, SURVEY_PATH } from "./survey.ts";

const LIVENESS_PATHS = ["/healthz", "/minio/health/live"];

/** Answers at the ports of a machine that can't serve yet: other machines learn that, and clients get 503. */
export class WaitingRoom {
  /** Shown by `cask status`, and in a browser. */
  reason = "this machine is looking for its cluster";
  reasonForS3 = "This server is waiting for the other machines of its cluster. Its log names them.";
  private readonly servers: readonly HttpServer[];
  private readonly certificates: Certificates;

  /** `founder`: null if this machine must not count as empty. */
  constructor(config: Config, founder: Founder | null, clock: Clock) {
    const secrets = new SecretCheck(secretsOf(config));
    const main: RequestListener = (req, res) => {
      if (req.url !== SURVEY_PATH || !founder)
        sendJson(res, 503, { error: { code: "DONT_KNOW", message: this.reason } });
      else if (secrets.accepts(req.headers[HEADER.secret])) sendJson(res, 200, { founder });
      else sendJson(res, 403, { error: { code: "FORBIDDEN", message: "the cluster secret is missing or wrong" } });
    };
    const s3: RequestListener = (_req, res) =>
      res.writeHead(503, { "content-type": "application/xml" }).end(s3Refusal(this.reasonForS3));
    const log = silentLogger(); // The nodes report invalid certificates, and a connection gets only a refusal here.
    this.certificates = new Certificates({ config, clock, log });
    const shared = { ...this.certificates.serverOptions, headTimeoutMs: config.CASK_READ_TIMEOUT, clock, log };
    const serve = (
      portSetting: "CASK_PORT" | "CASK_GOSSIP_PORT" | "CASK_S3_API_PORT",
      handler: RequestListener,
      host = config.CASK_HOST,
    ) =>
      new HttpServer({
        ...shared,
        host,
        port: Number(config[portSetting]),
        portSetting,
        handler: answeringChallenges(withLiveness(handler), () => secretsOf(config).map(deriveNodeSecret)),
      });
    this.servers = [
      serve("CASK_PORT", main),
      ...(config.CASK_GOSSIP_PORT === "off" ? [] : [serve("CASK_GOSSIP_PORT", main)]),
      serve("CASK_S3_API_PORT", s3, config.CASK_S3_API_HOST),
    ];
  }

  /** Rejects with BAD_CONFIG. */
  async open(): Promise<void> {
    for (const server of this.servers) await server.start();
    this.certificates.watch(this.servers);
  }

  async close(): Promise<void> {
    this.certificates.stop();
    await Promise.all(this.servers.map((server) => server.stop()));
  }
}

function s3Refusal(message: string): string {
  return `<?xml version="1.0" encoding="UTF-8"?>\n<Error><Code>ServiceUnavailable</Code><Message>${escapeHtml(message)}</Message></Error>`;
}

/** A container that waits must not be restarted as dead. */
function withLiveness(handler: RequestListener): RequestListener {
  return (req, res) => {
    res.shouldKeepAlive = false;
    if (LIVENESS_PATHS.includes(pathOf(req))) res.end("ok\n");
    else handler(req, res.setHeader("retry-after", RETRY_AFTER_SECONDS));
  };
}
