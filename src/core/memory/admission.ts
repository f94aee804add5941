/** With 1, a full cache admits every entry. */
export const ADMIT_ONE_IN = 8;

/**
 * Decides which new entries a full cache admits. If the working set does not fit, replacing entries gains no hits, but
 * each of them lives long enough to need a full garbage collection. A frequently read entry soon gets its turn.
 */
export class Admission {
  private candidateCount = 0;

  admits(): boolean {
    return ++this.candidateCount % ADMIT_ONE_IN === 0;
  }
}
