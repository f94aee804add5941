import type { Currency, CurrencyOptions } from "./currency.ts";
import { type Applicant, pickResigning, pickVoters } from "./voters.ts";

export interface SeatingOptions extends CurrencyOptions {
  readonly currency: Pick<Currency, "hear">;
}

/** Decides whether this node votes. Each node decides for itself: if they disagree, too many or too few vote for a while. */
export class Seating {
  private readonly options: SeatingOptions;

  constructor(options: SeatingOptions) {
    this.options = options;
  }

  get isWanted(): boolean {
    return !this.options.members.allowsLearners || this.wanted.includes(this.options.view().self);
  }

  /** Makes a learner a candidate. It must know who votes now, or it could found a second group of voters. */
  async fillVacancy(): Promise<void> {
    const { members, currency } = this.options;
    if (!members.isLearner || !this.isWanted) return;
    const isInformed = (await currency.hear("quorum")).length === 0 || (await currency.hear("all")).length === 0;
    if (isInformed && members.isLearner && this.isWanted) members.changeSeat();
  }

  /** Must be called at the end of a full round. Returns whether this node has become a learner. */
  resignIfSurplus(): boolean {
    const { members, exchange } = this.options;
    if (members.isLearner || this.isWanted) return false;
    if (!exchange.all.every(({ answer }) => answer?.header?.allowsLearners)) return false;
    if (members.isListed && !this.isNextToResign) return false;
    members.changeSeat();
    return true;
  }

  /** The successors must be ready, and all voters must have stopped counting those that resigned before. */
  private get isNextToResign(): boolean {
    const { members, exchange, view } = this.options;
    const { wanted } = this;
    const listed = [view().self, ...members.others];
    const agrees = (uuid: string) => {
      const { roles = {}, isComplete } = exchange.link(uuid).answer?.header ?? {};
      return isComplete && Object.keys(roles).every((each) => roles[each] === "candidate" || listed.includes(each));
    };
    const staying = members.others.filter((uuid) => !members.learns(uuid));
    if (!wanted.every((uuid) => staying.includes(uuid)) || !staying.every(agrees)) return false;
    const resigning = pickResigning(
      this.applicants.filter(({ uuid }) => listed.includes(uuid)),
      wanted,
    );
    return resigning.includes(view().self);
  }

  private get wanted(): string[] {
    return pickVoters(this.applicants, this.options.members.writeQuorum);
  }

  /** Voters stay voters, also while they are down. */
  private get applicants(): Applicant[] {
    const { members, view } = this.options;
    return [view().ownNode, ...members.everyone].map(({ uuid, zone, live, draining }) => {
      const rank = members.learns(uuid) ? 2 + Number(!live || draining === true) : Number(!members.lists(uuid));
      return { uuid, zone, rank };
    });
  }
}
