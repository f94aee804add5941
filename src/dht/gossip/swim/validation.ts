import { Refused } from "../codec/refused.ts";
import { type Alive, META_MAX_BYTES, type PushNodeState, VSN } from "../wire/messages.ts";

/**
 * memberlist accepts up to 2^32 - 1 and then wraps to 0, after which nobody listens to that member
 * any more. Refutations never get this high, so larger values are forged.
 */
export const INCARNATION_MAX = 2 ** 32 - 2 ** 16;

/** Names are UUIDs, or host names with a port. */
const NAME_MAX_CHARS = 255;
const VSN_BYTES = VSN.length;
const [, OURS_MAX = 0, OURS = 0] = VSN;
const OURS_MIN = 1;

/** Returns the reason why the message is invalid, from a fixed list, or null. */
export function aliveProblem(message: Alive): string | null {
  if (message.node === "" || message.node.length > NAME_MAX_CHARS) return "name";
  if (message.addr?.length !== 4 && message.addr?.length !== 16) return "address";
  if ((message.meta?.length ?? 0) > META_MAX_BYTES) return "metadata";
  if (message.incarnation > INCARNATION_MAX) return "incarnation";
  return versionProblem(message.vsn) ? "version" : null;
}

/** Throws Refused. In memberlist, one odd entry makes every push/pull in the cluster fail. */
export function checkVersions(entries: readonly PushNodeState[]): void {
  for (const { name, vsn } of entries) {
    const problem = versionProblem(vsn);
    if (problem) throw new Refused("version", `push/pull not merged: ${JSON.stringify(name)} ${problem}`);
  }
}

/** Returns a shared array for this node's own versions, which nearly all members have. */
export function trimmedVsn(vsn: Uint8Array | null): Uint8Array {
  const six = new Uint8Array((vsn ?? []).slice(0, VSN_BYTES));
  return sameBytes(six, VSN) ? VSN : six;
}

/** Null and empty are equal. */
export function sameBytes(a: Uint8Array | null | undefined, b: Uint8Array | null | undefined): boolean {
  const length = a?.length ?? 0;
  if (length !== (b?.length ?? 0)) return false;
  if (a === b || !a || !b) return true;
  for (let i = 0; i < length; i++) if (a[i] !== b[i]) return false;
  return true;
}

/** Go Cask crashes on a shorter Vsn, so it must not be forwarded. */
function versionProblem(vsn: Uint8Array | null): string | null {
  if (!vsn || vsn.length < VSN_BYTES) return `announces ${vsn?.length ?? 0} bytes of protocol versions`;
  // not destructured: an exchange of 500 members checks 1,000 of them
  const min = vsn[0] as number;
  const max = vsn[1] as number;
  const current = vsn[2] as number;
  const delegateMin = vsn[3] as number;
  const delegate = vsn[5] as number;
  if (min < 1 || min > OURS || max < OURS) return `supports protocols ${min} to ${max}`;
  if (current < OURS_MIN || current > OURS_MAX) return `uses protocol ${current}`;
  if (delegateMin > 0 || delegate > 0) return `uses delegate protocol ${delegate}`;
  return null;
}
