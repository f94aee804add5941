import { keyOf } from "../support/sim/names/encryption.ts";
import { runNames } from "../support/sim/names/run-names.ts";
import { settingsOf } from "../support/sim/run-seed.ts";

/** `npm run campaign encryption` runs more seeds. */
test.each([3])(
  "seed %i keeps encrypted files through faults, new keys and a wrong one",
  async (seed) => {
    const { oracle } = await runNames({ seed, settings: { ...settingsOf(seed), encryptionKeys: [keyOf("first")] } });
    expect(oracle.breaches).toEqual([]);
  },
  240_000,
);
