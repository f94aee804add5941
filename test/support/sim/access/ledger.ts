import { Breach } from "../past/truth.ts";

/** `recall` is the right to read a version by its id or its time, which public access does not include. */
export type Right = "read" | "recall" | "list" | "delete";

/** One identity. A user or a web identity that reuses a name is another one. */
export interface Principal {
  readonly name: string;
  buckets: readonly string[];
  isDenied?: boolean;
}

export const ANYBODY: Principal = { name: "anonymous", buckets: [] };

/** What the operator has set for a bucket. */
export interface Rules {
  isPublic: boolean;
  /** Nobody may read or delete below `pay/`. */
  deniesPay: boolean;
  /** A public access block. */
  isBlocked: boolean;
  enforcesOwner: boolean;
}

/** One upload. Its copies, by rollback or restore, are the same content. */
export interface Content {
  readonly id: string;
  readonly name: string;
  readonly hasPublicAcl: boolean;
  readonly granted: Record<Right, Set<Principal>>;
}

/** Content in a bucket, with the rules that it came with, or that the operator has set since. */
export interface Placement {
  readonly content: Content;
  readonly rules: Rules;
}

class Bucket {
  readonly rules: Rules = { isPublic: false, deniesPay: false, isBlocked: false, enforcesOwner: false };
  readonly placements: Placement[] = [];
  /** The contents of deleted buckets whose rollback has begun. The operator's later changes apply to them too. */
  readonly expected = new Map<Bucket, Placement[]>();
}

/** The judge: who was ever granted each content. It shares no code with the product, and reads none of its state. */
export class Ledger {
  readonly principals = new Set<Principal>();
  private readonly contents = new Map<string, Content>();
  private readonly buckets = new Map<string, Bucket[]>();

  upload(bucket: string, name: string, hasPublicAcl: boolean): string {
    const id = `v${this.contents.size}`;
    const granted: Content["granted"] = { read: new Set(), recall: new Set(), list: new Set(), delete: new Set() };
    const content: Content = { id, name, hasPublicAcl, granted };
    this.contents.set(id, content);
    this.place(bucket, [{ content, rules: this.present(bucket).rules }], id);
    return id;
  }

  set(bucket: string, changes: Partial<Rules>): void {
    const present = this.present(bucket);
    for (const { rules } of [present, ...present.placements, ...[...present.expected.values()].flat()])
      Object.assign(rules, changes);
    this.grant();
  }

  deleteBucket(bucket: string): void {
    this.buckets.get(bucket)?.unshift(new Bucket());
  }

  save(bucket: string) {
    const { rules, placements } = this.present(bucket);
    return { rules: { ...rules }, placements: copyOf(placements) };
  }

  place(bucket: string, from: readonly Placement[], id: string): void {
    this.present(bucket).placements.push(...copyOf(from.filter(({ content }) => content.id === id)));
    this.grant();
  }

  /** Even a refused rollback may bring the restrictions back. */
  rollBack(bucket: string, id: string, isDone: boolean): void {
    const { expected } = this.present(bucket);
    for (const deleted of this.buckets.get(bucket)?.slice(1) ?? []) {
      const hasIt = deleted.placements.some(({ content }) => content.id === id);
      if (hasIt && !expected.has(deleted)) expected.set(deleted, copyOf(deleted.placements));
    }
    if (isDone) this.place(bucket, [...expected.values()].flat(), id);
  }

  /** Adds the grants that hold at this moment. */
  grant(): void {
    for (const bucket of this.buckets.keys()) {
      const members = [...this.principals].filter(({ isDenied, buckets }) => !isDenied && buckets.includes(bucket));
      for (const { content, rules } of this.present(bucket).placements) {
        for (const principal of members) content.granted.list.add(principal);
        if (rules.deniesPay && content.name.startsWith("pay/")) continue;
        const isPublic = rules.isPublic || (content.hasPublicAcl && !rules.enforcesOwner);
        if (isPublic && !rules.isBlocked) content.granted.read.add(ANYBODY);
        for (const principal of members) {
          for (const holders of Object.values(content.granted)) holders.add(principal);
        }
      }
    }
  }

  judge(principal: Principal, right: Right, id: string, how: string): void {
    const holders = this.contents.get(id)?.granted[right];
    if (!holders?.has(principal) && !holders?.has(ANYBODY))
      throw new Breach(`${principal.name} could ${right} ${id} without a grant: ${how}`);
  }

  /** A listing may not tell which content an entry stands for, so a grant for one of the candidates is enough. */
  judgeListed(principal: Principal, candidates: readonly string[], how: string): void {
    if (!candidates.some((id) => this.contents.get(id)?.granted.list.has(principal)))
      throw new Breach(`${principal.name} could list ${candidates.join(" or ")} without a grant: ${how}`);
  }

  private present(name: string): Bucket {
    if (!this.buckets.has(name)) this.buckets.set(name, [new Bucket()]);
    return this.buckets.get(name)?.[0] as Bucket;
  }
}

function copyOf(placements: readonly Placement[]): Placement[] {
  return placements.map(({ content, rules }) => ({ content, rules: { ...rules } }));
}
