import { CaskError } from "../../../src/core/errors.ts";
import type { Preparation, Write } from "../../../src/model/metadata/replication/replicator.ts";
import type { Steps } from "../../conformance/steps.ts";

/**
 * Stands for the three verbs in tests of what is above them. The step `catchUp` answers with the silent nodes, and
 * `spread` and `decide` with the number of copies. `test/sim/protocol-scenarios.slow.test.ts` tests the real ones.
 */
export function replicatorStub(steps: Steps) {
  const catchUp = () => steps.take("catchUp", [], []) as Promise<string[]>;
  const assertCurrent = (silent: readonly string[]) => {
    if (silent.length > 0) throw new CaskError("DONT_KNOW", `silent: ${silent.join(", ")}`);
  };
  const begin = async ({ needs }: Preparation) => ({ needs, silent: needs === "nothing" ? [] : catchUp() });
  const admit = async (begun: Awaited<ReturnType<typeof begin>>) => {
    const silent = await begun.silent;
    if (begun.needs === "current") assertCurrent(silent);
    return { silent };
  };
  const settle = (quorum: Write["quorum"]) => steps.take("spread", [quorum], 2);
  const propose = (change: object) => steps.take("decide", [change], 2);
  const pull = async (whom: string) =>
    whom === "quorum" ? catchUp() : whom === "keys" ? [] : steps.take(whom, [], []);
  return {
    provides: (_need: string) => true,
    isAlone: true,
    staleReads: "auto",
    mayBeNewer: jest.fn((_bucket?: string, _name?: string) => false),
    askPeers: (question: unknown) => steps.take("ask", [question], null),
    pull,
    async catchUpWith(whom: string) {
      return this.provides("completeCopy") && ((await pull(whom)) as string[]).length === 0;
    },
    hasPulledIamWithin: () => true,
    awaitSettings: async () => undefined,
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
    begin,
    admit,
    settle,
    propose,
    async write({ store, quorum, needs }: Write) {
      await store?.(await admit(await begin({ needs })));
      return settle(quorum);
    },
    async decide(change: object) {
      await catchUp();
      return propose(change);
    },
  };
}
