/**
 * Nodes in tests wait longer before they take a delay for a fault, so that a stall of the machine changes no outcome.
 * See `withGrace`. A test file whose first comment has the line `@real-timeouts` tries the shipped values instead.
 */

const GRACE_MS = Symbol.for("cask.graceMs");

const graceMs = (globalThis as { [GRACE_MS]?: number })[GRACE_MS];
const setting = `globalThis[Symbol.for("cask.graceMs")] = ${graceMs};`;

/** The variables that give a process, and those that it starts, the grace of the running test. Campaigns have none. */
export const GRACE_VARIABLES = graceMs
  ? { NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(setting)}` }
  : {};
