import { SystemClock } from "../../../core/async/clock.ts";
import { CaskError } from "../../../core/errors.ts";
import { SystemRandom } from "../../../core/random.ts";
import { EncryptedTarget } from "../encryption/encrypted-target.ts";
import { PlaintextTarget } from "../encryption/plaintext-target.ts";
import { FolderTarget } from "./folder-target.ts";
import { S3Target, type S3TargetOptions } from "./s3-target.ts";
import type { Target } from "./target.ts";

export interface OpenOptions extends Pick<S3TargetOptions, "endpoint" | "region" | "signal"> {
  /** CASK_BACKUP_PASSWORD. */
  readonly password?: string | undefined;
}

/** Opens the target that `text` names: a folder, or `s3://bucket/prefix`. */
export function openTarget(text: string, options: OpenOptions = {}): Target {
  const { password, signal } = options;
  const stored = openStoredTarget(text, options);
  if (password === undefined) return new PlaintextTarget(stored);
  return new EncryptedTarget(stored, { password, signal, clock: new SystemClock(), random: new SystemRandom() });
}

/** Like `openTarget`, but shows the files as they are stored, whether or not they are encrypted. */
export function openStoredTarget(text: string, server: OpenOptions): Target {
  if (/^\w+:\/\/[^/]*:.*@/s.test(text)) {
    throw new CaskError(
      "BAD_REQUEST",
      "expected a target without credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY",
    );
  }
  const [, bucket, prefix = ""] = /^s3:\/\/([^/]+)\/?(.*)$/s.exec(text) ?? [];
  if (bucket !== undefined) return new S3Target({ bucket, prefix, ...server });
  if (/^[a-z0-9]+:\/\//i.test(text)) {
    throw new CaskError("BAD_REQUEST", `${text}: expected a folder, or s3://BUCKET/PREFIX`);
  }
  if (server.endpoint === undefined) return new FolderTarget(text, server);
  throw new CaskError("BAD_REQUEST", "--endpoint is for targets that begin with s3://");
}
