import { EncryptedTarget } from "../../../src/cli/backup/encryption/encrypted-target.ts";
import { SystemClock } from "../../../src/core/async/clock.ts";
import { SeededRandom } from "../fakes/seeded-random.ts";
import { streamOf } from "../fakes/stub.ts";
import { type MeasuredTarget, MemoryTarget } from "./memory-target.ts";

export class EncryptedMemoryTarget extends EncryptedTarget implements MeasuredTarget {
  private readonly memory: MemoryTarget;

  private constructor(memory: MemoryTarget, seed: number) {
    super(memory, { password: "a password", clock: new SystemClock(), random: new SeededRandom(seed) });
    this.memory = memory;
  }

  /** Creates the key in advance, because its derivation takes real time, which a simulation can't repeat. */
  static async create(seed: number): Promise<EncryptedMemoryTarget> {
    const target = new EncryptedMemoryTarget(new MemoryTarget(), seed);
    await target.put("locks/first", streamOf());
    await target.delete("locks/first");
    return target;
  }

  get files() {
    return this.memory.files;
  }

  get sizeBytes(): number {
    return this.memory.sizeBytes;
  }

  get receivedBytes(): number {
    return this.memory.receivedBytes;
  }
}
