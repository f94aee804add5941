import { randomBytes } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { KeyedMutex } from "../../../../src/core/async/keyed-mutex.ts";
import { SeededRandom } from "../../fakes/seeded-random.ts";
import { pick } from "../traffic.ts";
import type { Host } from "./host.ts";
import type { Ledger } from "./ledger.ts";
import { eventOf } from "./outside.ts";
import { isUnknown, md5Of, type Requests } from "./requests.ts";

const PAUSE_MS = 700;

/**
 * Uploads and downloads with the restricted key throughout, through any ready machine, as behind a load balancer. It accepts
 * 503 at any time, but no other refusal, and no wrong bytes.
 */
export class Application {
  readonly violations: string[] = [];
  private readonly ledger: Ledger;
  private readonly requests: Requests;
  private readonly hosts: () => readonly Host[];
  private readonly random = new SeededRandom(1);
  private readonly mutex = new KeyedMutex();
  private count = 0;

  constructor(ledger: Ledger, requests: Requests, hosts: () => readonly Host[]) {
    this.ledger = ledger;
    this.requests = requests;
    this.hosts = hosts;
  }

  /** Works until the process ends. */
  async run(): Promise<never> {
    for (;;) {
      await this.mutex.run("", () => this.work());
      await sleep(PAUSE_MS);
    }
  }

  whileStopped<T>(work: () => Promise<T>): Promise<T> {
    return this.mutex.run("", work);
  }

  private async work(): Promise<void> {
    const { ledger, requests, random } = this;
    const host = pick(random, this.hosts());
    if (!host.service.isRunning || !(await requests.isReady(host))) return;
    const path = `/uploads/${++this.count}`;
    const body = randomBytes(500);
    const stored = await requests.s3(host, ledger.user, { method: "PUT", path, body });
    if (stored.status === 200) {
      ledger.uploads.set(path, md5Of(body));
      ledger.events.add(eventOf(path, md5Of(body)));
    } else if (!isUnknown(stored))
      this.violations.push(`${host.name}: PUT ${path} got ${stored.status} ${stored.body}`);

    if (ledger.uploads.size === 0) return;
    const [earlier, md5] = pick(random, [...ledger.uploads]);
    const read = await requests.s3(host, ledger.user, { method: "GET", path: earlier });
    const isRight = read.status === 200 && md5Of(read.body) === md5;
    if (!isRight && !isUnknown(read))
      this.violations.push(`${host.name}: GET ${earlier} got ${read.status} ${read.body}`);
  }
}
