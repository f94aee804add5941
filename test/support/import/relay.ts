import { once } from "node:events";
import { createServer, type IncomingHttpHeaders, type IncomingMessage, request } from "node:http";
import type { AddressInfo } from "node:net";
import { buffer } from "node:stream/consumers";

export interface Relayed {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly body: Buffer;
  /** Closes the connection in the middle of the body. */
  readonly isCut?: boolean;
}

/** Stands in front of a source, records the requests, and lets a test change the responses. */
export class Relay {
  url = "";
  /** The source's address. */
  target = "";
  /** Such as "GET /docs/a". */
  requests: string[] = [];
  change: (line: string, response: Relayed) => Relayed | Promise<Relayed> = (_line, response) => response;
  private readonly server = createServer();

  static async start(target: string): Promise<Relay> {
    const relay = new Relay();
    relay.target = target;
    relay.server.on("request", async (req, res) => {
      try {
        const { status, headers, body, isCut } = await relay.forward(relay.target, req);
        const { "transfer-encoding": _chunked, ...kept } = headers;
        res.writeHead(status, req.method === "HEAD" ? kept : { ...kept, "content-length": body.length });
        if (isCut) res.write(body.subarray(0, body.length / 2), () => res.destroy());
        else res.end(body);
      } catch (_sourceHasStopped) {
        res.destroy();
      }
    });
    await once(relay.server.listen(0, "127.0.0.1"), "listening");
    relay.url = `http://127.0.0.1:${(relay.server.address() as AddressInfo).port}`;
    return relay;
  }

  /** Changes only the responses to matching requests. */
  on(pattern: RegExp, change: (response: Relayed) => Partial<Relayed> | Promise<Partial<Relayed>>): void {
    this.change = async (line, response) => ({ ...response, ...(pattern.test(line) && (await change(response))) });
  }

  passAll(): void {
    this.change = (_line, response) => response;
  }

  close(): void {
    this.server.close().closeAllConnections();
  }

  private async forward(target: string, { method, url: path, headers }: IncomingMessage): Promise<Relayed> {
    const line = `${method} ${path}`;
    this.requests.push(line);
    const [response] = await once(request(target, { method, path, headers }).end(), "response");
    return this.change(line, { status: response.statusCode, headers: response.headers, body: await buffer(response) });
  }
}
