import { hash, timingSafeEqual } from "node:crypto";
import { deriveNodeSecret } from "../../dht/peer/protocol.ts";

/** Compares a caller's secret with the cluster secrets in constant time. */
export class SecretCheck {
  private secrets: readonly Buffer[] = [];
  private ofNodes: readonly Buffer[] = [];

  /** `secrets` holds the current secret and, during a rotation, the previous one. */
  constructor(secrets: readonly string[]) {
    this.renew(secrets);
  }

  renew(secrets: readonly string[]): void {
    this.secrets = secrets.map(digest);
    this.ofNodes = secrets.map((secret) => digest(deriveNodeSecret(secret)));
  }

  /** Accepts what nodes send: the derived value or, from Go nodes, the secret. */
  accepts(given: unknown): boolean {
    return includesSecret([...this.secrets, ...this.ofNodes], given);
  }

  /** Accepts only the secret itself, so that a captured peer request does not allow operator actions. */
  acceptsOperator(given: unknown): boolean {
    return includesSecret(this.secrets, given);
  }
}

/** Compares all accepted secrets, so that the time does not reveal which one was close. */
function includesSecret(accepted: readonly Buffer[], given: unknown): boolean {
  const presented = digest(typeof given === "string" ? given : "");
  return accepted.map((each) => timingSafeEqual(each, presented)).includes(true);
}

/** Compares in constant time. */
export function isEqualSecret(one: string, other: string): boolean {
  return timingSafeEqual(digest(one), digest(other));
}

/** Secrets are hashed before they are compared, because timingSafeEqual requires equal lengths. */
function digest(text: string): Buffer {
  return hash("sha256", text, "buffer");
}
