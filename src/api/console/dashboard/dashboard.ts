import type { ServerResponse } from "node:http";
import { type Html, html } from "../../http/html.ts";
import type { StartCommands } from "../../schemas/status.ts";
import type { LivePage, StatusContext } from "../../serving/context.ts";
import { type ClusterSnapshot, takeSnapshot } from "../../status/snapshot.ts";
import { isOnlyNode } from "../../status/status.ts";
import { healthSection } from "./health-section.ts";
import { nodesSection, workSection } from "./nodes-section.ts";
import { operations } from "./operations.ts";
import { storageSection } from "./storage-section.ts";
import { trafficSection } from "./traffic-section.ts";
import { Viewers } from "./viewers.ts";

const UPDATE_EVERY_MS = 2_000;

/** The dashboard's sections, by the id of their HTML element. */
const SECTIONS: Readonly<Record<string, (snapshot: ClusterSnapshot, startCommands: StartCommands) => Html>> = {
  health: healthSection,
  nodes: ofCluster("nodes", nodesSection),
  storage: (snapshot) => storageSection(snapshot, isOnlyNode(snapshot.status)),
  traffic: trafficSection,
  work: ofCluster("work", workSection),
  operations: ({ status }) => operations(status),
};

/** Hides a section on a single node. The element stays, so that a live update can fill it when another node joins. */
function ofCluster(id: string, section: (snapshot: ClusterSnapshot) => Html) {
  return (snapshot: ClusterSnapshot) =>
    isOnlyNode(snapshot.status) ? html`<section id="${id}" hidden></section>` : section(snapshot);
}

/**
 * The page about the cluster, and its live updates. All viewers share one snapshot. A section is
 * sent when its HTML changed; the browser then updates the page. Nothing is computed while nobody
 * watches.
 */
export class Dashboard implements LivePage {
  private readonly context: StatusContext;
  private readonly startCommands: StartCommands;
  private readonly viewers = new Viewers();
  private shown: Record<string, string> = {};
  private isRunning = false;

  constructor(context: StatusContext, startCommands: StartCommands = {}) {
    this.startCommands = startCommands;
    this.context = context;
  }

  async page(): Promise<Html> {
    const snapshot = await takeSnapshot(this.context);
    return html`${Object.values(SECTIONS).map((section) => section(snapshot, this.startCommands))}`;
  }

  watch(res: ServerResponse): void {
    this.viewers.add(res);
    // The next update has all sections. The last one may be older than the page that this viewer has just loaded.
    this.shown = {};
    if (!this.isRunning) void this.run();
  }

  /** Disconnects all viewers, so that the server can stop. */
  stop(): void {
    this.viewers.end();
  }

  private async run(): Promise<void> {
    const { clock, log } = this.context;
    this.isRunning = true;
    while (this.viewers.count > 0) {
      await this.update().catch((error: unknown) => log.error({ err: error }, "could not update the dashboard"));
      await new Promise<void>((resolve) => void clock.timer(UPDATE_EVERY_MS, resolve));
    }
    this.isRunning = false;
    this.shown = {};
  }

  private async update(): Promise<void> {
    const snapshot = await takeSnapshot(this.context);
    const now = Object.fromEntries(
      Object.entries(SECTIONS).map(([id, section]) => [id, section(snapshot, this.startCommands).text]),
    );
    const changed = Object.entries(now).filter(([id, text]) => this.shown[id] !== text);
    this.shown = now;
    if (changed.length > 0) this.viewers.send(eventOf(Object.fromEntries(changed)));
  }
}

function eventOf(sections: Readonly<Record<string, string>>): string {
  return `data: ${JSON.stringify(sections)}\n\n`;
}
