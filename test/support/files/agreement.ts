import { CaskError } from "../../../src/core/errors.ts";
import type { Decision, Preparation, Write } from "../../../src/files/agreement/agreement.ts";
import type { Steps } from "../../conformance/steps.ts";

/**
 * Stands for the three verbs in tests of what is above them. The step `catchUp` answers with the silent nodes, and
 * `spread` and `decide` with the number of copies. `test/sim/protocol.test.ts` tests the real ones.
 */
export function agreementOf(steps: Steps) {
  const catchUp = () => steps.take("catchUp", [], []) as Promise<string[]>;
  const assertCurrent = (silent: readonly string[]) => {
    if (silent.length > 0) throw new CaskError("DONT_KNOW", `silent: ${silent.join(", ")}`);
  };
  const prepare = async ({ needs, meanwhile }: Preparation) => {
    const [silent] = await Promise.all([needs === "nothing" ? [] : catchUp(), meanwhile?.()]);
    if (needs === "current") assertCurrent(silent);
    return { silent };
  };
  return {
    isReady: true,
    isAlone: true,
    isComplete: true,
    staleReads: "auto",
    mayBeNewer: jest.fn((_bucket?: string, _name?: string) => false),
    askOthers: (question: unknown) => steps.take("ask", [question], null),
    hear: async (whom: string) => (whom === "quorum" ? catchUp() : whom === "keys" ? [] : steps.take(whom, [], [])),
    hasHeardKeysWithin: () => true,
    finishDecisions: async () => undefined,
    canSettle: jest.fn(async () => true),
    compareClocks: async () => undefined,
    othersKeepMs: 0,
    stable: () => ({ a: 1 }),
    nodesWith: (_changes: Record<string, number>): object[] => [],
    async read(query: () => unknown) {
      assertCurrent(await catchUp());
      return query();
    },
    async write({ store, quorum, ...preparation }: Write) {
      await store?.(await prepare(preparation));
      return steps.take("spread", [quorum], 2);
    },
    async decide({ change, ...preparation }: Decision) {
      return steps.take("decide", [await change(await prepare({ ...preparation, needs: "order" }))], 2);
    },
  };
}
