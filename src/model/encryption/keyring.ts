import { timingSafeEqual } from "node:crypto";
import { setImmediate as turn } from "node:timers/promises";
import { CaskError } from "../../core/errors.ts";
import type { Random } from "../../core/random.ts";
import type { Encrypted } from "../../dht/replica/footer.ts";
import type { ObjectDetails, VersionDetails } from "../metadata/object-version.ts";
import { Cipher } from "./cipher.ts";
import { CUSTOMER_KEY, withPlainHashes } from "./hashes.ts";

const ID_BYTES = 8;
const SALT_BYTES = 16;
const LOST = "lost:";

/** How many objects' hashes are decrypted before yielding to other requests. */
const STEP_COUNT = 100;

/** An encryption key, and the label that identifies it in rows. */
export interface ContentKey {
  readonly cipher: Cipher;
  readonly label: Pick<Encrypted, "key" | "check">;
}

/** A row of any kind. A delete marker has no encryption, and so it passes through unchanged. */
interface Described {
  readonly details: VersionDetails & Pick<ObjectDetails, "encryption">;
}

/** Only an object with content has encrypted hashes. */
function hasEncryptedHashes(details: Described["details"]): details is ObjectDetails & { encryption: Encrypted } {
  return Boolean(details.encryption?.hashes);
}

export function keyOfCustomer(cipher: Cipher, random: Random): ContentKey {
  return { cipher, label: { key: CUSTOMER_KEY, check: checkOf(cipher, random.hex(SALT_BYTES)) } };
}

function checkOf(cipher: Cipher, salt: string): string {
  return salt + cipher.derive(salt, "cask key check").toString("hex");
}

function missingKeysError(missing: readonly string[], present: readonly string[]): CaskError {
  const entries = missing.map((id) => LOST + id).join();
  const sentences = [
    `objects are encrypted with the key ${missing.join(" and ")}, but this node has ${present.join(", ") || "no key"}`,
    "Add what is missing to CASK_ENCRYPTION_KEYS",
    `If the cluster retired it while this node was away, or if it is lost, add ${entries} instead`,
    'That deletes nothing, and a node that was away needs it only until "cask wait" has succeeded',
  ];
  return new CaskError("BAD_CONFIG", sentences.join(". "));
}

/** The master keys of this node. */
export class Keyring {
  private keys = new Map<string, ContentKey>();
  private names: readonly (readonly [name: string, id: string])[] = [];
  private lost: readonly string[] = [];
  private readonly revealed = new WeakMap<ObjectDetails, ObjectDetails>();

  /** `entries` are those of CASK_ENCRYPTION_KEYS. */
  constructor(entries: readonly string[] = []) {
    this.renew(entries);
  }

  /**
   * Replaces the master keys. Throws BAD_CONFIG, and changes nothing, if a needed key is neither among the entries nor
   * declared lost.
   */
  renew(entries: readonly string[], needed: Iterable<string> = []): void {
    const lost = entries.filter((entry) => entry.startsWith(LOST)).map((entry) => entry.slice(LOST.length));
    const keys = new Map<string, ContentKey>();
    const names: [string, string][] = [];
    for (const entry of entries.filter((each) => !each.startsWith(LOST))) {
      const [secret = "", name] = entry.split(":").reverse();
      const cipher = new Cipher(Buffer.from(secret, "base64"));
      const key = cipher.derive("", "cask key id").toString("hex", 0, ID_BYTES);
      keys.set(key, { cipher, label: { key } });
      if (name) names.push([name, key]);
    }
    const missing = [...needed].filter((id) => id !== CUSTOMER_KEY && !keys.has(id) && !lost.includes(id));
    if (missing.length > 0) throw missingKeysError(missing, [...keys.keys()]);
    this.keys = keys;
    this.lost = lost;
    this.names = names;
  }

  /** The ids of the master keys, the newest first. */
  get ids(): string[] {
    return [...this.keys.keys()];
  }

  get isEmpty(): boolean {
    return this.keys.size === 0;
  }

  /** Finds a master key by its name or its id. Of several with one name, the newest is meant. */
  idOf(text: string): string | undefined {
    return this.keys.has(text) ? text : this.names.find(([name]) => name === text)?.[1];
  }

  /** Returns a master key's name, or its id if it has none. */
  nameOf(id: string): string {
    return this.names.find(([, each]) => each === id)?.[0] ?? id;
  }

  stateOf(id: string): "present" | "lost" | "missing" {
    if (this.keys.has(id)) return "present";
    return this.lost.includes(id) ? "lost" : "missing";
  }

  /** Returns a master key by its id. Throws DONT_KNOW if this node lacks it. */
  master(id: string): ContentKey {
    const key = this.keys.get(id);
    if (key) return key;
    throw new CaskError(
      "DONT_KNOW",
      `the object is encrypted with the key ${id}, which this node lacks (CASK_ENCRYPTION_KEYS)`,
    );
  }

  /** Returns an object's encryption key, if any. Throws BAD_REQUEST if the SSE-C key is missing, wrong or unneeded. */
  keyOf({ details: { encryption } }: Described, customerKey?: Cipher): ContentKey | undefined {
    if (encryption?.key !== CUSTOMER_KEY) {
      if (customerKey)
        throw new CaskError("BAD_REQUEST", "the object is not encrypted with a customer-provided key: send none");
      return encryption && this.master(encryption.key);
    }
    if (!customerKey) {
      throw new CaskError(
        "BAD_REQUEST",
        "the object is encrypted with a customer-provided key: send it through S3 (SSE-C)",
      );
    }
    const { check = "" } = encryption;
    const stored = Buffer.from(check);
    const made = Buffer.from(checkOf(customerKey, check.slice(0, 2 * SALT_BYTES)));
    if (stored.length === made.length && timingSafeEqual(stored, made))
      return { cipher: customerKey, label: { key: CUSTOMER_KEY, check } };
    throw new CaskError("BAD_REQUEST", "the object is encrypted with a different key from the one in the request");
  }

  /** Returns an object with the hashes that clients see. The result must never be stored. */
  reveal<Entry extends Described>(object: Entry, customerKey?: Cipher): Entry {
    const { details } = object;
    if (!hasEncryptedHashes(details)) return object;
    const master = this.keys.get(details.encryption.key);
    if (!master)
      return { ...object, details: withPlainHashes(details, customerKey && this.keyOf(object, customerKey)?.cipher) };
    const known = this.revealed.get(details) ?? withPlainHashes(details, master.cipher);
    this.revealed.set(details, known);
    return { ...object, details: known };
  }

  /**
   * Like `reveal`, but throws DONT_KNOW for a missing key. A key declared lost passes, so its objects can be deleted.
   */
  revealForListing<Entry extends Described>(object: Entry, customerKey?: Cipher): Entry {
    const id = object.details.encryption?.key ?? CUSTOMER_KEY;
    if (id !== CUSTOMER_KEY && !this.lost.includes(id)) this.master(id);
    return this.reveal(object, customerKey);
  }

  /** Applies `revealForListing` to many versions, yielding to other requests in between. */
  async revealAll<Entry extends Described>(versions: readonly Entry[], customerKey?: Cipher): Promise<Entry[]> {
    const all: Entry[] = [];
    let count = 0;
    for (const object of versions) {
      all.push(this.revealForListing(object, customerKey));
      if (object.details.encryption && ++count % STEP_COUNT === 0) await turn();
    }
    return all;
  }
}
