import type { IncomingMessage } from "node:http";
import type { Client } from "../../model/iam/policy/evaluate.ts";
import type { Proxies } from "./proxies.ts";

type Head = Pick<IncomingMessage, "headers"> & Partial<Pick<IncomingMessage, "socket">>;

/** What policy conditions know about the sender of a request. It computes nothing until one asks. */
export class RequestClient implements Client {
  private readonly req: Head;
  private readonly proxies: Proxies;

  constructor(req: Head, proxies: Proxies) {
    this.req = req;
    this.proxies = proxies;
  }

  get headers() {
    return this.req.headers;
  }

  get address(): string | undefined {
    return this.proxies.clientAddress(this.req.socket?.remoteAddress ?? "", this.req.headers);
  }
}
