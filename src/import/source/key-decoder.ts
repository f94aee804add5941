/** So many keys of one page are tried. Two are usually enough for a whole run. */
const ATTEMPTS_MAX_COUNT = 5;

type Decode = (listed: string) => string;

/** Text that is no valid encoding stays as it is, so that its object is named when it can't be fetched. */
const percentDecoded: Decode = (listed) => {
  try {
    return decodeURIComponent(listed);
  } catch (_malformed) {
    return listed;
  }
};
const formDecoded: Decode = (listed) => percentDecoded(listed.replaceAll("+", " "));
const unchanged: Decode = (listed) => listed;

/**
 * Decodes the keys in a server's listings.
 *
 * Asked for `encoding-type=url`, Amazon and MinIO write a space as `+`. Other servers leave a `+` as it is, encode without
 * saying so, or ignore the parameter. A wrong guess would fetch `a b` for `a+b`, which may be another object. So the first
 * key on which these readings differ is settled by the server: as a prefix, only the right one lists that key again.
 */
export class KeyDecoder {
  /** The readings that no key has ruled out. */
  private candidates: readonly Decode[];

  constructor(isMinio: boolean) {
    this.candidates = isMinio ? [formDecoded] : [formDecoded, percentDecoded, unchanged];
  }

  /** Rules out the readings that don't fit these keys. `listKeys` returns the first keys with a prefix, not decoded. */
  async learn(keys: readonly string[], listKeys: (prefix: string) => Promise<string[]>): Promise<void> {
    let attemptsLeft = ATTEMPTS_MAX_COUNT;
    for (const listed of keys) {
      const readings = new Set(this.candidates.map((decode) => decode(listed)));
      if (readings.size === 1) continue;
      if (attemptsLeft-- === 0) return;
      for (const reading of readings) {
        if (!(await listKeys(reading)).includes(listed)) readings.delete(reading);
      }
      // If no reading fits, the object has just been deleted.
      if (readings.size > 0) this.candidates = this.candidates.filter((decode) => readings.has(decode(listed)));
    }
  }

  /** `isDeclared`: the listing says that it is encoded. That decides between the readings that are left. */
  decode(listed: string, isDeclared: boolean): string {
    const decode = isDeclared ? this.candidates.at(0) : this.candidates.at(-1);
    return (decode ?? unchanged)(listed);
  }
}
