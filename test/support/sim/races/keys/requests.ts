/** The requests and values that starting states and operations of access keys share. */

import { createCipheriv, pbkdf2Sync } from "node:crypto";
import { allow, BOSS, policy } from "../../../access/policies.ts";
import type { Request } from "../../lagging/endpoint.ts";
import { json, s3 } from "../client.ts";
import type { Fixture } from "../fixture.ts";
import type { Author } from "../subject.ts";

/** Each version of the policy allows another read, so that a client can tell which one is in force. */
const ALLOWED = { start: "GetObject", a: "GetObjectTagging", b: "GetObjectAcl" };

const SALT = Buffer.alloc(32);
const NONCE = Buffer.alloc(8);
const PBKDF2_AES_GCM = 2;
const LAST_FRAGMENT = 0x80;
const ENVELOPE_KEY = pbkdf2Sync(BOSS.secret, SALT, 8_192, 32, "sha256");

export function secretOf(name: string, author: Author): string {
  return `${author}-secret-${name}`;
}

export function policyOf({ bucket }: Fixture, author: Author): string {
  return policy(allow(ALLOWED[author], `${bucket}/*`));
}

export function putPolicy(fixture: Fixture, author: Author): Request {
  return json("POST /policies/", { name: fixture.policy, policy: policyOf(fixture, author) });
}

export function addKey({ accessKey: name, policy: policies }: Fixture, author: Author): Request {
  return json("POST /keys/", { name, right: "read", buckets: "", policies, key_secret: secretOf(name, author) });
}

export function addServiceAccount({ serviceAccount: name, accessKey: parent }: Fixture, author: Author): Request {
  return json("POST /keys/", { name, parent, key_secret: secretOf(name, author) });
}

export function changeKey({ accessKey: name }: Fixture, change: string, policies = ""): Request {
  return json("POST /keys/change/", { name, change, policies });
}

/** A request such as "PUT add-user?accessKey=NAME" to MinIO's admin API. */
export function admin(line: string, body: string | Buffer = ""): Request {
  return s3(line.replace(" ", " /minio/admin/v3/"), { body });
}

/** Encrypts a short body as MinIO's FIPS clients do. The usual key derivation would run in a thread, in real time. */
export function envelopeOf(fields: object): Buffer {
  const cipherFor = (fragment: number) =>
    createCipheriv("aes-256-gcm", ENVELOPE_KEY, Buffer.concat([NONCE, Buffer.of(fragment, 0, 0, 0)]));
  const header = cipherFor(0);
  header.final();
  const cipher = cipherFor(1).setAAD(Buffer.concat([Buffer.of(LAST_FRAGMENT), header.getAuthTag()]));
  const sealed = [cipher.update(JSON.stringify(fields)), cipher.final(), cipher.getAuthTag()];
  return Buffer.concat([SALT, Buffer.of(PBKDF2_AES_GCM), NONCE, ...sealed]);
}
