import type { Clock } from "../../core/async/clock.ts";
import { requestMetrics } from "../node/supervised.ts";
import type { Supervisor } from "./supervisor.ts";

/** A node that takes longer is reported as down. */
const NODE_WAIT_MS = 2_000;

const DRIVE_UP = "cask_drive_up";

interface DrivePage {
  readonly folder: string;
  /** The node's metrics in the text format of Prometheus. Null if it did not answer. */
  readonly text: string | null;
  readonly hasFailed: boolean;
}

/** Returns the metrics of all nodes of a machine as one page. */
export async function gatherMetrics(supervisor: Supervisor, clock: Clock): Promise<string> {
  const pages = supervisor.children.map(async (child) => ({
    folder: child.planned.folder,
    text: child.process && child.report ? await requestMetrics(child.process, clock, NODE_WAIT_MS) : null,
    hasFailed: child.report?.hasDriveFailed ?? true,
  }));
  return joinPages(await Promise.all(pages));
}

/** Adds the label `drive` to all series but the first drive's, which queries know without it from a lone node. */
export function joinPages(pages: readonly DrivePage[]): string {
  const upLines = [
    `# HELP ${DRIVE_UP} 1 if the node of this drive runs, and the drive works`,
    `# TYPE ${DRIVE_UP} gauge`,
  ];
  const families = new Map([[DRIVE_UP, upLines]]);
  for (const [index, { folder, text, hasFailed }] of pages.entries()) {
    const label = `drive="${folder.replaceAll(/["\\]/g, "\\$&").replaceAll("\n", "\\n")}"`;
    upLines.push(`${DRIVE_UP}{${label}} ${Number(text !== null && !hasFailed)}`);
    for (const family of text?.split(/^(?=# HELP )/m) ?? []) {
      const [help = "", type = "", ...samples] = family.trim().split("\n");
      const labelled = index === 0 ? samples : samples.map((sample) => withLabel(sample, label));
      families.set(type, [...(families.get(type) ?? [help, type]), ...labelled]);
    }
  }
  return [...families.values()].map((lines) => `${lines.join("\n")}\n`).join("\n");
}

function withLabel(sample: string, label: string): string {
  return sample.replace(/[{ ]/, (next) => (next === "{" ? `{${label},` : `{${label}} `));
}
