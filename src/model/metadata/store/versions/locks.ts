/** Decides whether a version may be destroyed, and whether its lock may change. */

import type { Lock } from "../../object-version.ts";
import type { VersionChange } from "../../protocol/replication-protocol.ts";

/** Returns why a lock forbids a change, or null. `nowMs`: a time that most clocks have certainly reached. */
export function refusalByLock({ retention, legalHold }: Lock, change: VersionChange, nowMs: number): string | null {
  if (change.kind === "hold") return null;
  if (change.kind === "destroy" && legalHold) return "the version is under a legal hold";
  if (!retention || retention.untilMs <= nowMs) return null;
  const next = change.kind === "retention" ? change.retention : null;
  if (next?.mode === retention.mode && next.untilMs >= retention.untilMs) return null;
  if (retention.mode === "GOVERNANCE" && change.mayBypass) return null;
  const until = new Date(retention.untilMs).toISOString();
  return `the version is protected by object lock until ${until}, in the mode ${retention.mode}`;
}
