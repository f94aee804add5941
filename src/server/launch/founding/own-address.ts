/** Makes sure that a machine does not start under the address of another one. */
import { cannotStart } from "../../../config/minio/variables.ts";
import { cannotStartYet } from "../../../config/transient-refusal.ts";
import type { SurveyAnswer } from "./survey.ts";

export interface AddressClaim {
  /** The URL of the main port that this machine is about to announce. */
  readonly url: string;
  /** The id with which its waiting room answers. */
  readonly machine: string;
}

/**
 * Throws BAD_CONFIG if the answers show that the address is another machine's. `atOwnUrl` is the answer at that
 * address, and `atOtherHosts` has those at the other hosts of a distributed command line.
 *
 * Empty drives take the places of the nodes that the cluster knows at their addresses, because that is how a machine is
 * replaced. But an address comes from the settings, and those are copied between machines. So before it writes
 * anything, a machine checks who answers there. Silence proves nothing, since a machine behind NAT often can't reach
 * its own address.
 */
export function assertOwnAddress(
  { url, machine }: AddressClaim,
  atOwnUrl: SurveyAnswer,
  atOtherHosts: readonly SurveyAnswer[],
): void {
  const isOwn = (answer: SurveyAnswer) => answer.kind === "waiting" && answer.founder.machine === machine;
  if (isOwn(atOwnUrl)) return;
  const advice = "If CASK_BASE_URL was copied from another machine, remove it or give it this machine's address";
  if (atOwnUrl.kind === "running" || atOwnUrl.kind === "waiting") {
    const replacing = "If this machine replaces that one, switch that off first";
    throw cannotStart(`this machine takes itself for ${url}, but another one answers there. ${advice}. ${replacing}`);
  }
  const actual = atOtherHosts.find(isOwn);
  if (actual) throw cannotStart(`this machine takes itself for ${url}, but it answers at ${actual.name}. ${advice}`);
}

/**
 * For a machine whose address comes from CASK_BASE_URL alone. Throws if its drives have run as another host of the
 * line.
 *
 * A copied CASK_BASE_URL is ignored while the interfaces show the machine's own host. After a power cut, they may get
 * their addresses late, and nobody answers at the copied address either. Only the drives then tell which host this is.
 * Time cures this refusal, so the service manager tries again.
 */
export function assertStaysItsHost(url: string, formerUrls: readonly string[], otherHostUrls: readonly string[]): void {
  const former = formerUrls.find((each) => each !== url && otherHostUrls.includes(each));
  if (former === undefined) return;
  throw cannotStartYet(
    `these drives have run as ${former}, but CASK_BASE_URL says ${url}. If that was copied from another machine, remove it or give it this machine's address`,
  );
}
