import { Agreement } from "../../../src/files/agreement/agreement.ts";
import { ConditionalChanges } from "../../../src/files/agreement/conditional-changes.ts";
import { stub } from "../fakes/stub.ts";

/** Adds the real verbs to parts that a test has made, which may be stubs: `replication`, `elsewhere`, `view`. */
export function withAgreement<T extends object>(parts: T) {
  const { directory } = parts as { directory?: { find(bucket: string, name: string): unknown } };
  const current = (bucket: string, name: string) => directory?.find(bucket, name);
  const conditional = new ConditionalChanges(stub({ current, ...parts }));
  return { ...parts, agreement: new Agreement(stub({ conditional, ...parts })) };
}
