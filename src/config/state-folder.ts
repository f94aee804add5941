import path from "node:path";

/** The state folder of a node that has no data folder, unless CASK_STATE_DIR is set. */
export function defaultStateFolder(port: number): string {
  return path.resolve("data", `state-${port}`);
}
