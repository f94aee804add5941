/** The rules that each restore must keep, judged by the cluster before and after it, and by what it has printed. */

import assert from "node:assert/strict";
import { isDeepStrictEqual } from "node:util";
import { denialsIn, isCovered, statementsIn } from "../../../../../src/model/iam/policy/statement-json.ts";
import { Rights } from "./rights.ts";

export const OPTION = "--rollback-access";

export interface Restored {
  readonly before: Rights;
  readonly after: Rights;
  /** The state that was restored. */
  readonly named: Rights;
  readonly output: readonly string[];
}

/** A key or a policy comes back as the state has it, or is named with a way to get it. A bucket that differs is named. */
export function assertNoSubstitutes({ before, after, named, output }: Restored, withKeys: boolean): void {
  const isNamed = (what: string) =>
    output.some((line) => new RegExp(`${what}\\b.*(${OPTION}${withKeys ? "" : "|--keys"})`).test(line));
  for (const [what, value] of after.iam) {
    if (isDeepStrictEqual(value, before.iam.get(what))) continue;
    assert.deepEqual(value, named.iam.get(what), `${what} has come back as something else`);
    for (const policy of after.policiesOfKeys.get(what) ?? []) {
      const [present, saved] = [after, named].map(({ iam }) => iam.get(`the policy ${policy}`));
      assert.deepEqual(present, saved, `${what} has come back with another policy ${policy}`);
    }
  }
  for (const what of new Set([...named.iam.keys(), ...after.iam.keys()])) {
    const mustBeNamed = withKeys || !after.iam.has(what);
    if (!mustBeNamed || isDeepStrictEqual(after.iam.get(what), named.iam.get(what))) continue;
    assert(isNamed(what), `${what} is not as in the state, and the restore does not say so`);
  }
  for (const bucket of named.buckets.keys()) {
    if (isDeepStrictEqual(after.accessOf(bucket), named.accessOf(bucket))) continue;
    assert(isNamed(`^${bucket}`), `${bucket} has other access settings, and the restore does not say so`);
  }
  for (const [path, object] of named.objects) {
    const hasReturned =
      after.contentOf(path) === named.contentOf(path) && after.contentOf(path) !== before.contentOf(path);
    if (!hasReturned) continue;
    assert(!after.publishes(path) || named.publishes(path), `${path} was not public in the state`);
    const hasSavedAcl = after.objects.get(path)?.file.acl === object.file.acl;
    assert(
      hasSavedAcl || isNamed(`^${object.file.bucket}: objects`),
      `${path} has the ACL ${after.objects.get(path)?.file.acl} for ${object.file.acl}, without a word`,
    );
  }
}

/** Nobody gains what the newest state refuses them. If that is damaged, nobody gains anything. */
export function assertNoRevival({ before, after }: Restored, limit: Rights | "damaged"): void {
  const newest = limit === "damaged" ? new Rights([]) : limit;
  for (const [what, value] of after.iam) {
    if (isDeepStrictEqual(value, before.iam.get(what))) continue;
    assert.deepEqual(value, newest.iam.get(what), `${what} has come back although it was revoked`);
    const parent = `the access key ${(value as { parent?: string }).parent}`;
    assert.deepEqual(
      after.iam.get(parent),
      newest.iam.get(parent),
      `${what} has come back with its parent's former rights`,
    );
    for (const policy of after.policiesOfKeys.get(what) ?? []) {
      const [present, latest] = [after, newest].map(({ iam }) => iam.get(`the policy ${policy}`));
      assert.deepEqual(present, latest, `${what} has come back with the former policy ${policy}`);
    }
  }
  for (const [path, object] of after.objects) {
    if (!after.publishes(path) || before.publishes(path)) continue;
    assert(
      limit !== "damaged" && newest.wouldPublish(newest.objects.get(path) ?? object),
      `${path} has become public again`,
    );
  }
  for (const [bucket, { policy }] of after.buckets) {
    if (before.buckets.has(bucket) && isDeepStrictEqual(before.accessOf(bucket), after.accessOf(bucket))) continue;
    for (const denial of denialsIn(newest.buckets.get(bucket)?.policy ?? null)) {
      assert(isCovered(denial, statementsIn(policy)), `${bucket} has come back without its later Deny`);
    }
  }
}

/** Neither its bucket nor its ACL lets anybody do more to an object that the cluster had before. */
export function assertNoWidening({ before, after }: Pick<Restored, "before" | "after">): void {
  for (const path of before.objects.keys()) {
    if (!after.objects.has(path)) continue;
    const former = before.permissionsOn(path);
    const gained = after.permissionsOn(path).filter((permission) => !former.includes(permission));
    assert(gained.length === 0, `${path} has become open to ${gained.join(", ")}`);
  }
}

/** While a rollback is incomplete, each key has the rights that it had before, or those that the state gives it. */
export function assertNoMixture({ before, named }: Restored, midway: Rights): void {
  const rightsOf = (what: string, { iam, policiesOfKeys }: Rights) => [
    iam.get(what),
    policiesOfKeys.get(what)?.map((policy) => [policy, iam.get(`the policy ${policy}`)]),
  ];
  for (const what of midway.policiesOfKeys.keys()) {
    assert(
      [before, named].some((side) => isDeepStrictEqual(rightsOf(what, midway), rightsOf(what, side))),
      `after an interruption, ${what} has rights that neither the cluster nor the state gave it`,
    );
  }
}

/** With the option, the cluster has the state's keys, policies and access settings, and each object of the state its ACL. */
export function assertSameAccess(after: Rights, named: Rights): void {
  assert.deepEqual(after.iam, named.iam, "the keys or policies are not those of the state");
  for (const bucket of named.buckets.keys()) assert.deepEqual(after.accessOf(bucket), named.accessOf(bucket));
  for (const [path, { file }] of named.objects) {
    if (after.contentOf(path) !== named.contentOf(path)) continue;
    assert.equal(after.objects.get(path)?.file.acl, file.acl, `${path} does not have its saved ACL`);
  }
}
