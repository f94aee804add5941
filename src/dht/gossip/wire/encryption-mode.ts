import { MEMBERS_MAX_COUNT } from "../../../core/limits.ts";
import { Refused } from "../codec/refused.ts";
import { deriveGossipKey, Keyring } from "./encryption.ts";
import { formatEndpoint } from "./endpoint.ts";
import { type Endpoint, MESSAGE_TYPE } from "./messages.ts";
import { decodePacket, type ReadMessage } from "./packet-codec.ts";

export type Encryption = "true" | "accept" | "false";

/**
 * Returns the keyring for each packet and stream, or null if it is not encrypted. `accept` is for a
 * change in a running cluster: each member gets what it has sent.
 */
export class EncryptionMode {
  readonly keyring: Keyring | null;
  /** True if nodes without the key must get no response at all. */
  readonly isRequired: boolean;
  private readonly secureEndpoints = new Set<string>();

  constructor(encryption: Encryption, secrets: readonly string[]) {
    this.keyring = encryption === "false" ? null : new Keyring(secrets.map(deriveGossipKey));
    this.isRequired = encryption === "true";
  }

  renew(secrets: readonly string[]): void {
    this.keyring?.renew(secrets.map(deriveGossipKey));
  }

  /** Throws Refused. Invalid parts of a compound are reported to `onRefusedPart`. */
  decodePacket(bytes: Uint8Array, from: Endpoint, onRefusedPart: (error: Refused) => void): ReadMessage[] {
    // Nothing in a packet says whether it is encrypted, so both are tried.
    try {
      const messages = decodePacket(this.keyring, bytes, onRefusedPart);
      this.answered(from, this.keyring);
      return messages;
    } catch (error) {
      if (!(error instanceof Refused) || this.isRequired || !this.keyring) throw error;
      return decodePacket(null, bytes, onRefusedPart);
    }
  }

  to(endpoint: Endpoint): Keyring | null {
    return this.isRequired || this.secureEndpoints.has(formatEndpoint(endpoint)) ? this.keyring : null;
  }

  /** The modes to try: a member that requires encryption closes connections in clear. */
  forDial(endpoint: Endpoint): ReadonlyArray<Keyring | null> {
    const first = this.to(endpoint);
    return first === this.keyring ? [first] : [first, this.keyring];
  }

  /** Must be called when the endpoint has sent something that this keyring decrypted. */
  answered(endpoint: Endpoint, keyring: Keyring | null): void {
    if (keyring && !this.isRequired && this.secureEndpoints.size < MEMBERS_MAX_COUNT)
      this.secureEndpoints.add(formatEndpoint(endpoint));
  }

  /** The mode of an incoming connection, which its first byte shows. */
  ofStream(firstByte: number): Keyring | null {
    return this.isRequired || firstByte === MESSAGE_TYPE.encrypt ? this.keyring : null;
  }
}
