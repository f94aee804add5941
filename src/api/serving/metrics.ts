import type * as client from "@prometheus-io/client";
import { late } from "../../core/runtime/late.ts";

type ByLabel = Readonly<Record<string, number>>;

// The package's main file loads 80 more modules. These four have no type declarations, so they can't be imported.
const Counter = late<typeof client.Counter>("@prometheus-io/client/lib/counter.js")();
const Gauge = late<typeof client.Gauge>("@prometheus-io/client/lib/gauge.js")();
const Histogram = late<typeof client.Histogram>("@prometheus-io/client/lib/histogram.js")();
const Registry = late<typeof client.Registry>("@prometheus-io/client/lib/registry.js")();

const SECONDS_BUCKETS = [0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30];

/** Each node has its own registry, because tests run several in one process. */
export class Metrics {
  private readonly registry = new Registry();
  private readonly registers = [this.registry];
  readonly contentType: string = this.registry.contentType;
  readonly rebalances = this.counter("cask_rebalance_total", "Keys whose replicas were compared with their owners");
  readonly rebalanceFailures = this.counter("cask_rebalance_failure_total", "Repairs that could not make all replicas");
  readonly rebalanceNoops = this.counter("cask_rebalance_noop_total", "Repairs that found all replicas in place");
  readonly rebalanceDeletes = this.counter("cask_rebalance_delete_total", "Surplus replicas deleted");
  readonly joins = this.counter("cask_cluster_joins_total", "Nodes that became alive, as seen by this node");
  readonly leaves = this.counter("cask_cluster_leaves_total", "Nodes that died or left, as seen by this node");
  readonly quarantines = this.counter("cask_quarantined_total", "Corrupt replicas moved to quarantine");
  readonly uploads = new Counter({
    name: "cask_put_total",
    help: "Uploads by result: success, too_few_copies, refused",
    labelNames: ["result"],
    registers: this.registers,
  });
  readonly events = new Counter({
    name: "cask_events_total",
    help: "Events for webhooks by result: delivered, failed (each attempt), expired",
    labelNames: ["target", "result"],
    registers: this.registers,
  });
  readonly requests = new Histogram({
    name: "cask_http_request_duration_seconds",
    help: "Time from the headers of a request to the end of its response",
    labelNames: ["route", "method", "status"],
    buckets: SECONDS_BUCKETS,
    registers: this.registers,
  });

  countRepair(result: string): void {
    this.rebalances.inc();
    if (result === "failed") this.rebalanceFailures.inc();
    if (result === "whole") this.rebalanceNoops.inc();
  }

  /** Adds a metric that is read at each scrape, and omitted while `read` returns null. */
  gauge(name: string, help: string, read: () => number | null | Promise<number | null>): void {
    new Gauge({
      name,
      help,
      registers: this.registers,
      async collect() {
        const value = await read();
        if (value === null) this.remove();
        else this.set(value);
      },
    });
  }

  /** Like `gauge`, with one value for each value of a label. */
  family(name: string, help: string, label: string, read: () => ByLabel | Promise<ByLabel>): void {
    new Gauge({
      name,
      help,
      labelNames: [label],
      registers: this.registers,
      async collect() {
        const values = await read();
        this.reset();
        for (const [key, value] of Object.entries(values)) this.set({ [label]: key }, value);
      },
    });
  }

  async page(): Promise<{ readonly contentType: string; readonly text: string }> {
    return { contentType: this.contentType, text: await this.registry.metrics() };
  }

  private counter(name: string, help: string): client.Counter {
    return new Counter({ name, help, registers: this.registers });
  }
}
