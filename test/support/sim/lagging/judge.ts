import { isDeepStrictEqual } from "node:util";
import type { Answered } from "../../s3/signed-request.ts";
import type { Host } from "../sim-cluster.ts";
import type { Request } from "./endpoint.ts";
import { Normalizer, type Outcome } from "./normalizer.ts";
import { type Site, Violation } from "./site.ts";

const OBJECT_LISTING = /\?(list-type=2|versions)$/;
/** A single node also answers 503 if default encryption was enabled during a multipart upload, so that 503 is compared. */
const PREDATES_ENCRYPTION = "encrypts new objects now, but this upload began earlier";

/**
 * Compares the cluster's answers about one bucket with those of the single node. It takes one write at a time.
 *
 * A write that got 503 may take effect at any later time, or never, so the single node can't follow it. The judge then
 * sends no further request until `audit`, which accepts the state with or without that write.
 */
export class Judge {
  /** How many requests got 503. */
  unavailableCount = 0;
  private readonly site: Site;
  private readonly ofCluster = new Normalizer();
  private readonly ofReference = new Normalizer();
  private uncertainWrite: Request | undefined;

  constructor(site: Site) {
    this.site = site;
  }

  get isUncertain(): boolean {
    return this.uncertainWrite !== undefined;
  }

  /** Resolves with the answer that both sides gave, or with null if there is none because of a 503. */
  async compare(host: Host, request: Request): Promise<Outcome | null> {
    if (this.isUncertain) return null;
    const actual = await this.askCluster(host, request);
    const isRead = request.method === "GET" || request.method === "HEAD";
    if (!actual) {
      this.unavailableCount++;
      if (!isRead) this.uncertainWrite = request;
      this.site.note(isRead ? "read got 503" : "write got 503");
      return null;
    }
    const expected = await this.askReference(request);
    if (!isDeepStrictEqual(actual, expected)) throw difference(describe(host, request), actual, [expected]);
    this.site.note(isRead ? "read compared" : "write compared");
    return actual;
  }

  /** Compares the final state, after all faults have ended. */
  async audit(host: Host, reads: readonly Request[]): Promise<void> {
    const { uncertainWrite } = this;
    if (uncertainWrite) for (const side of [this.ofCluster, this.ofReference]) side.stopLabelling();
    // A batch delete is not atomic: each object has one of two states, but a listing may show any combination.
    const isBatch = uncertainWrite?.path.endsWith("?delete");
    const comparable = isBatch ? reads.filter(({ path }) => !OBJECT_LISTING.test(path)) : reads;
    const allowed = new Map(comparable.map((read): [Request, Outcome[]] => [read, []]));
    const allowCurrentState = async () => {
      for (const [read, outcomes] of allowed) outcomes.push(await this.askReference(read));
    };
    await allowCurrentState();
    if (uncertainWrite) {
      await this.askReference(uncertainWrite);
      await allowCurrentState();
    }
    for (const [read, outcomes] of allowed) {
      const actual = await this.askCluster(host, read);
      if (!outcomes.some((outcome) => isDeepStrictEqual(actual, outcome)))
        throw difference(`in the end, ${describe(host, read)}`, actual, outcomes);
    }
  }

  private async askCluster(host: Host, request: Request): Promise<Outcome | null> {
    const { site } = this;
    const sentMs = site.clock.nowMs();
    const answer = await site.send(host, this.ofCluster.resolve(request));
    const summary = `${describe(host, request)}: ${answer.status} ${answer.code}`;
    const sent = `${JSON.stringify(request.headers)} ${JSON.stringify(request.body?.slice(0, 300))}`;
    site.cluster.say(`${summary} after ${Math.round(site.clock.nowMs() - sentMs)} ms ${sent}`);
    if (answer.status === 500) throw new Violation(`${summary} ${answer.body}`);
    const isRefusedByDesign = !site.hasFault && answer.body.includes(PREDATES_ENCRYPTION);
    if (!isUnavailable(answer) || isRefusedByDesign) return this.ofCluster.outcomeOf(request, answer);
    const reason = /<Message>(.*?)</.exec(answer.body)?.[1] ?? answer.body;
    if (!site.hasFault) throw new Violation(`without a fault, ${summary}: ${reason}`);
    site.cluster.say(`  ${reason}`);
    return null;
  }

  private async askReference(request: Request): Promise<Outcome> {
    const answer = await this.site.send(this.site.reference, this.ofReference.resolve(request));
    return this.ofReference.outcomeOf(request, answer);
  }
}

/** A batch delete and a slow copy report their errors in the body of a 200. */
export function isUnavailable({ status, body }: Answered): boolean {
  return status === 503 || body.includes("<Code>ServiceUnavailable</Code>");
}

function describe({ uuid }: Host, { method, path, who }: Request): string {
  return `${method} ${path} as ${who?.name ?? "anonymous"} through ${uuid}`;
}

function difference(what: string, actual: Outcome | null, allowed: readonly Outcome[]): Violation {
  const expected = allowed.map((outcome) => JSON.stringify(outcome)).join("\n           or: ");
  return new Violation(`${what} differs\n      cluster: ${JSON.stringify(actual)}\n  single node: ${expected}`);
}
