/**
 * Summarises what the evaluator decides for whole sets of requests. A statement that applies to only some of a set, by
 * a condition or a wildcard, is counted once for the caller and once against. If the decisions agree, they hold for
 * all.
 */

import type { AccessKey } from "../../core/access-key.ts";
import { ACTIONS, type Action, groupOf } from "../../model/iam/policy/actions.ts";
import { evaluate, type Question, type Sources, type Statement } from "../../model/iam/policy/evaluate.ts";
import { Pattern } from "../../model/iam/policy/pattern.ts";
import type { Acl } from "../../model/metadata/object-version.ts";
import type { Access } from "./access.ts";

/**
 * Limits the prefixes that are evaluated separately. Statements about further prefixes count as applying to some
 * objects.
 */
const AREAS_MAX_COUNT = 50;

const EVERYTHING = [Pattern.prefix("")];
const CONFIGURING = ACTIONS.filter((action) => groupOf(action).right === "configure");

/**
 * Whether an operation is allowed. It `depends` if the request or the object key decides, and is `unknown` if a policy
 * is corrupt or not fetched yet.
 */
export type Reach = "yes" | "no" | "depends" | "unknown";

/** The object keys with a prefix, except those of narrower areas, or else one key. */
interface Area {
  readonly prefix: string;
  readonly isExact: boolean;
}

export const OPERATIONS = ["read", "list", "create", "overwrite", "delete"] as const;

/** The access to those objects of an area that have no ACL of their own. */
export type AreaAccess = Area & Readonly<Record<(typeof OPERATIONS)[number], Reach>>;

export interface BucketAccess {
  /** The first area has the empty prefix. Each other one differs from the area around it. */
  readonly areas: readonly AreaAccess[];
  /** Whether the caller may change the bucket's settings. `depends` includes only some of them. */
  readonly configure: Reach;
  /** The object ACLs that change whether the caller may read. */
  readonly objectAcls: readonly Acl[];
  /** The labels of the statements behind each `depends`. */
  readonly reasons: readonly string[];
}

/** The effective access of one access key, or of anonymous clients, to one bucket. */
export class EffectiveAccess {
  private readonly access: Access;
  private readonly bucket: string | null;
  private readonly key: AccessKey | null;
  private readonly reasons = new Set<string>();
  private areas: readonly Area[] = [];

  /** A null `bucket` stands for any bucket that has no settings and that `bucketsNamedBy` does not return. */
  constructor(access: Access, bucket: string | null, key = access.anonymousKey) {
    this.access = access;
    this.bucket = bucket;
    this.key = key;
  }

  ofObject(name: string, acl: Acl | undefined): Reach {
    return this.reach({ prefix: name, isExact: true }, "s3:GetObject", { file: { acl } });
  }

  ofBucket(): BucketAccess {
    this.areas = this.findAreas();
    const all = this.areas.map((area) => ({
      ...area,
      read: this.reach(area, "s3:GetObject", { file: {} }),
      list: this.reach(area, "s3:ListBucket"),
      create: this.reach(area, "s3:PutObject", { isNew: true }),
      overwrite: this.reach(area, "s3:PutObject"),
      delete: this.reach(area, "s3:DeleteObject"),
    }));
    const areas = all.filter((area, i) => {
      const around = all.slice(0, i).findLast(({ prefix, isExact }) => !isExact && area.prefix.startsWith(prefix));
      return OPERATIONS.some((operation) => area[operation] !== around?.[operation]);
    });
    const configure = combined(CONFIGURING.map((action) => this.reach({ prefix: "", isExact: false }, action)));
    const reasons = [...this.reasons];
    const objectAcls = (["public-read", "private"] as const).filter((acl) =>
      all.some((area) => area.read !== this.reach(area, "s3:GetObject", { file: { acl } })),
    );
    return { areas, configure, objectAcls, reasons };
  }

  /** Returns the areas sorted, so that each area follows those around it. */
  private findAreas(): Area[] {
    const root = `${this.bucket ?? ""}/`;
    const found = statementsOf(this.access, this.key, this.bucket).flatMap(({ resources, exceptions = [], prefix }) =>
      [...resources, ...exceptions].flatMap(({ head, isExact }) => {
        if (head.startsWith(root)) return { prefix: prefix || head.slice(root.length), isExact };
        return prefix && head === this.bucket ? { prefix, isExact: false } : [];
      }),
    );
    const named = found.filter(({ prefix }) => prefix !== "");
    const unique = [...new Map(named.map((area) => [JSON.stringify(area), area])).values()];
    unique.sort((a, b) => {
      if (a.prefix === b.prefix) return Number(a.isExact) - Number(b.isExact);
      return a.prefix < b.prefix ? -1 : 1;
    });
    return [{ prefix: "", isExact: false }, ...unique.slice(0, AREAS_MAX_COUNT)];
  }

  private reach(area: Area, action: Action, more: Partial<Question> = {}): Reach {
    const { access, bucket, key } = this;
    if (access.isOpen) return "yes";
    const question = { action, bucket, ...more };
    const sources = access.sourcesOf({ key }, question);
    const decide = (isBestCase: boolean) => {
      const narrow = (statements: readonly Statement[]) =>
        statements.flatMap((each) => {
          const share = this.shareOf(each, area, action);
          const counts = share === "all" || (share === "some" && isBestCase !== Boolean(each.denies));
          return counts
            ? { ...each, resources: EVERYTHING, exceptions: undefined, prefix: undefined, conditions: [] }
            : [];
        });
      const { key: own, session, anonymous, bucket: ofBucket } = sources;
      return evaluate(
        {
          key: narrow(own),
          session: session && narrow(session),
          anonymous: narrow(anonymous),
          bucket: narrow(ofBucket),
        },
        question,
        {},
      );
    };
    const best = decide(true);
    if (best.statement?.isUnknown || !access.knowsBucket(bucket)) return "unknown";
    if (!best.isAllowed) return "no";
    const worst = decide(false);
    if (worst.isAllowed) return "yes";
    for (const each of flattened(sources))
      if (this.shareOf(each, area, action) === "some") this.reasons.add(each.label);
    return "depends";
  }

  /** To how many of an area's requests a statement applies. */
  private shareOf(statement: Statement, area: Area, action: Action): Share {
    const { actions, resources, exceptions = [], prefix, conditions = [] } = statement;
    if (!actions.has(action)) return "none";
    const subject = groupOf(action).on === "file" ? area : null;
    const matched = this.matchOfAny(resources, subject);
    const excepted = this.matchOfAny(exceptions, subject);
    const below = prefix ? this.matchOf(Pattern.prefix(`${this.bucket}/${prefix}`), area) : "all";
    if (below === "none" || matched === "none" || excepted === "all") return "none";
    return below === "all" && matched === "all" && excepted === "none" && conditions.length === 0 ? "all" : "some";
  }

  private matchOfAny(patterns: readonly Pattern[], area: Area | null): Share {
    const matches = patterns.map((each) => this.matchOf(each, area));
    if (matches.includes("all")) return "all";
    return matches.includes("some") ? "some" : "none";
  }

  /** Returns how much of an area a resource pattern matches. A null `area` stands for the bucket itself. */
  private matchOf(pattern: Pattern, area: Area | null): Share {
    if (this.bucket === null) {
      if (pattern.matchesAllAfter("")) return "all";
      return bucketOf(pattern) ? "none" : "some";
    }
    const root = `${this.bucket}/`;
    const path = area ? root + area.prefix : this.bucket;
    if (!area || area.isExact) return pattern.matches(path) ? "all" : "none";
    if (pattern.matchesAllAfter(path)) return "all";
    if (!pattern.matchesSomeAfter(path)) return "none";
    const own = this.areas.find(({ prefix, isExact }) => isExact === pattern.isExact && root + prefix === pattern.head);
    return own && (own.isExact || own.prefix.length > area.prefix.length) ? "none" : "some";
  }
}

type Share = "all" | "some" | "none";

/** The buckets that an access key's permissions and policies name literally. They need not exist. */
export function bucketsNamedBy(access: Access, key: AccessKey): string[] {
  const patterns = statementsOf(access, key, null).flatMap(({ resources, exceptions = [] }) => [
    ...resources,
    ...exceptions,
  ]);
  return patterns.flatMap((each) => bucketOf(each) ?? []);
}

/** The reach for the union of several sets of requests. */
export function combined(all: readonly Reach[]): Reach {
  if (all.includes("unknown")) return "unknown";
  return new Set(all).size > 1 ? "depends" : (all[0] ?? "no");
}

function bucketOf({ head, isExact }: Pattern): string | undefined {
  return isExact || head.includes("/") ? head.split("/")[0] : undefined;
}

function statementsOf(access: Access, key: AccessKey | null, bucket: string | null): Statement[] {
  return flattened(access.sourcesOf({ key }, { action: "s3:GetObject", bucket }));
}

function flattened({ key, session = [], anonymous, bucket }: Sources): Statement[] {
  return [...key, ...session, ...anonymous, ...bucket];
}
