import { CaskError } from "../core/errors.ts";
import { FolderTarget } from "./folder-target.ts";
import { S3Target, type S3TargetOptions } from "./s3-target.ts";
import type { Target } from "./target.ts";

/** Opens the target that `text` names: a folder, or `s3://bucket/prefix`. */
export function openTarget(text: string, server: Pick<S3TargetOptions, "endpoint" | "region" | "signal"> = {}): Target {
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
