import { createHmac, hash } from "node:crypto";

const KEYS_MAX_COUNT = 1_000;

/** The block size of SHA-256. */
const BLOCK_BYTES = 64;
const DIGEST_BYTES = 32;

/** Long enough for the string to sign of a request, and of a chunk. */
const SHORT_CHARS = 384;

/** Returns the signature of a text in hexadecimal. */
export type Sign = (text: string) => string;

/** Derives SigV4 signing keys, each valid for one day, region and service. */
export class SigningKeys {
  private readonly keys = new Map<string, Sign>();
  private last: { secret: string; day: string; region: string; service: string; sign: Sign } | undefined;

  of(secret: string, day: string, region: string, service = "s3"): Sign {
    const { last } = this;
    if (last?.secret === secret && last.day === day && last.region === region && last.service === service)
      return last.sign;
    this.last = { secret, day, region, service, sign: this.find(secret, day, region, service) };
    return this.last.sign;
  }

  private find(secret: string, day: string, region: string, service: string): Sign {
    const id = `${day}/${region}/${service}/${secret}`;
    const known = this.keys.get(id);
    if (known) return known;
    const key = [day, region, service, "aws4_request"].reduce(
      (key, text) => createHmac("sha256", key).update(text).digest(),
      Buffer.from(`AWS4${secret}`),
    );
    if (this.keys.size === KEYS_MAX_COUNT) this.keys.clear();
    const sign = hmacWith(key);
    this.keys.set(id, sign);
    return sign;
  }
}

/** HMAC (RFC 2104) with a key of at most one block. For a short text, `createHmac` takes twice as long. */
export function hmacWith(key: Buffer): Sign {
  // The result is cached. A copy by `Buffer.from` would keep a slab of Node's buffer pool alive.
  const padded = (pad: number, restBytes: number) =>
    Buffer.from(Uint8Array.from({ length: BLOCK_BYTES + restBytes }, (_, i) => (key[i] ?? 0) ^ pad).buffer);
  const inner = padded(0x36, 3 * SHORT_CHARS);
  const outer = padded(0x5c, DIGEST_BYTES);
  return (text) => {
    if (text.length > SHORT_CHARS) return createHmac("sha256", key).update(text).digest("hex");
    const end = BLOCK_BYTES + inner.write(text, BLOCK_BYTES);
    outer.write(hash("sha256", inner.subarray(0, end), "binary"), BLOCK_BYTES, "binary");
    return hash("sha256", outer);
  };
}
