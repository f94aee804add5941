import { createHmac, createSecretKey } from "node:crypto";
import { LRUCache } from "lru-cache";
import { KIB, MIB } from "../../../core/limits.ts";

const CACHE_MAX_BYTES = 1.25 * MIB;
const KEY_BYTES = KIB;

/** Returns the signature of a text in hexadecimal. */
export type Sign = (text: string) => string;

/** Derives SigV4 signing keys, each valid for one day, region and service. */
export class SigningKeys {
  /** Anybody who knows the name of an access key can choose the region, and so the length of an id. */
  private readonly keys = new LRUCache<string, Sign>({
    maxSize: CACHE_MAX_BYTES,
    sizeCalculation: (_sign, id) => KEY_BYTES + id.length,
  });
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
    const keyObject = createSecretKey(key);
    const sign: Sign = (text) => createHmac("sha256", keyObject).update(text).digest("hex");
    this.keys.set(id, sign);
    return sign;
  }
}
