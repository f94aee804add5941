/** Finds, creates and rewraps the key of a target. All functions take the target as it is stored, without a wrapper. */

import { Readable } from "node:stream";
import { gzipSync } from "node:zlib";
import type { Clock } from "../../../core/async/clock.ts";
import { retry } from "../../../core/async/retry.ts";
import { CaskError, hasCode } from "../../../core/errors.ts";
import type { Random } from "../../../core/random.ts";
import { KEY_BYTES } from "../../../model/encryption/cipher.ts";
import { CONTENTS, contentAt } from "../contents.ts";
import { EXTENSION } from "../line-file.ts";
import { Lock } from "../lock.ts";
import { SNAPSHOTS } from "../snapshot.ts";
import type { Target } from "../targets/target.ts";
import { KEY_PATH, readKeyFile, unwrapKey, wrapKey, writeKeyFile } from "./key-file.ts";
import { SUFFIX, TargetKey } from "./target-key.ts";

/**
 * Stops releases before 0.8, which would see an empty target and fill it with plaintext. A later `format` would not do,
 * because `cask backup` goes on beside a snapshot that it can't read. So the marker claims a format that they know, and
 * has a string where they expect an object. They then fail before they send or delete anything, and quote that string.
 */
export const ENCRYPTION_MARKER = `${SNAPSHOTS}encrypted-target${EXTENSION}`;
const MARKER_TEXT =
  '{"format":2}\n"an encrypted backup: use cask 0.8 or later, with CASK_BACKUP_PASSWORD"\n{"end":1}\n';

/** Processes that want the lock at the same moment may all fail to get it, so each tries again after a random pause. */
const CREATE_ATTEMPTS = 10;
const PAUSE_MAX_MS = 2_000;

const SAMPLED_NAMES_COUNT = 20;

export interface UnlockOptions {
  readonly password: string;
  readonly clock: Clock;
  readonly random: Random;
  readonly signal?: AbortSignal | undefined;
}

export interface Unlocked {
  readonly secret: Buffer;
  /** The text of the key file that has this secret. */
  readonly keyFile: string;
}

/**
 * Returns null if the target has no backup yet. Rejects with BAD_CONFIG if the password is wrong, if the key file is
 * lost, or if the backup is plaintext.
 */
export async function findKey(target: Target, password: string): Promise<Unlocked | null> {
  // The key file is written before all encrypted files. Reading it last avoids a false loss beside a first backup.
  const kind = await kindOfFiles(target);
  const keyFile = await readKeyFile(target);
  if (keyFile !== null) {
    const secret = await unwrapKey(keyFile, password, target.name);
    await assertKeyFits(target, new TargetKey(secret));
    return { keyFile, secret };
  }
  if (kind === "none") return null;
  if (kind === "encrypted") throw new KeyFileLost(target);
  throw new CaskError(
    "BAD_CONFIG",
    `CASK_BACKUP_PASSWORD is set, but the backup in ${target.name} is not encrypted. To encrypt, back up to a new folder or prefix. Unset the password only to restore this backup, or to continue it in plaintext`,
  );
}

/**
 * Like `findKey`, but gives an empty target its key. Not every target can write conditionally, so an exclusive lock
 * keeps two first backups from creating one each. It also keeps out a first backup without a password.
 */
export async function findOrCreateKey(target: Target, options: UnlockOptions): Promise<Unlocked> {
  const { password, clock, random, signal } = options;
  const pauseMsAfter = (error: unknown, count: number) => {
    if (!hasCode(error, "PRECONDITION_FAILED") || count === CREATE_ATTEMPTS) throw error;
    return random.next() * PAUSE_MAX_MS;
  };
  const attempt = async () => (await findKey(target, password)) ?? createKey(target, options);
  return retry(attempt, { clock, pauseMsAfter, signal });
}

async function createKey(target: Target, { password, clock, random }: UnlockOptions): Promise<Unlocked> {
  const secret = Buffer.from(random.hex(KEY_BYTES), "hex");
  const keyFile = await wrapKey(secret, password, random);
  return Lock.hold(target, "setup", clock, async (lock) => {
    const existing = await findKey(target, password);
    if (existing) return existing;
    await target.put(ENCRYPTION_MARKER, Readable.from([gzipSync(MARKER_TEXT)]));
    await lock.confirm();
    await writeKeyFile(target, keyFile);
    return { secret, keyFile };
  });
}

/** Replaces only the key file. Rejects as `findKey` does, and with NOT_FOUND if the target has no backup. */
export async function changePassword(
  target: Target,
  passwords: { readonly current: string; readonly next: string },
  random: Random,
): Promise<void> {
  const unlocked = await findKey(target, passwords.current);
  if (!unlocked) throw new CaskError("NOT_FOUND", `${target.name} has no backup`);
  await writeKeyFile(target, await wrapKey(unlocked.secret, passwords.next, random));
}

export class KeyFileLost extends CaskError {
  /** The text of the lost file, if this process has read it earlier. */
  readonly text: string | undefined;

  constructor(target: Target, text?: string) {
    super(
      "BAD_CONFIG",
      `the key file ${KEY_PATH} is missing in ${target.name}, and nothing there can be decrypted without it. Put back a copy, or back up to a new folder or prefix`,
    );
    this.text = text;
  }
}

/**
 * An operator may put back the key file of another target with the same password. All intact files would then look
 * damaged, and new ones would get a second key.
 */
async function assertKeyFits(target: Target, key: TargetKey): Promise<void> {
  let misfitCount = 0;
  for await (const path of target.list(CONTENTS)) {
    if (key.pathOf(path) !== null) return;
    if (path.endsWith(SUFFIX)) misfitCount++;
    if (misfitCount === SAMPLED_NAMES_COUNT) break;
  }
  if (misfitCount === 0) return;
  throw new CaskError(
    "BAD_CONFIG",
    `the key file ${KEY_PATH} in ${target.name} belongs to another backup. Put back a copy of this backup's own`,
  );
}

/** Looks at contents too, because an interrupted first backup has no snapshot. */
async function kindOfFiles(target: Target): Promise<"encrypted" | "plaintext" | "none"> {
  for (const folder of [SNAPSHOTS, CONTENTS]) {
    for await (const path of target.list(folder)) {
      if (path === ENCRYPTION_MARKER) continue;
      if (path.endsWith(SUFFIX)) return "encrypted";
      if (path.endsWith(EXTENSION) || contentAt(path)) return "plaintext";
    }
  }
  return "none";
}
