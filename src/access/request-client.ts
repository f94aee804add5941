import type { IncomingMessage } from "node:http";
import { isIP } from "node:net";
import type { Client } from "../iam/policy/evaluate.ts";

type Head = Pick<IncomingMessage, "headers"> & Partial<Pick<IncomingMessage, "socket">>;

/** What policy conditions know about the sender of a request. It computes nothing until one asks. */
export class RequestClient implements Client {
  private readonly req: Head;
  private readonly isProxy: (address: string) => boolean;

  constructor(req: Head, isProxy: (address: string) => boolean) {
    this.req = req;
    this.isProxy = isProxy;
  }

  get headers() {
    return this.req.headers;
  }

  /** Each proxy appends the address that it saw, and a client can forge the entries before that. */
  get address(): string | undefined {
    const { headers, socket } = this.req;
    const forwarded = (headers["x-forwarded-for"] ?? headers["x-real-ip"])?.toString().split(",") ?? [];
    const hops = [...forwarded.map((hop) => hop.trim()), socket?.remoteAddress ?? ""];
    const address = hops.findLast((hop, i) => i === 0 || !this.isProxy(hop)) as string;
    return isIP(address) ? address : undefined;
  }
}
