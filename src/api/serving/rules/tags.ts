import { problemOfTags } from "../../http/transfer/tag-rules.ts";
import { S3Error } from "./s3-error.ts";

export function tagsOf(
  pairs: readonly (readonly [key: string, value: string])[],
  maxCount: number,
): Record<string, string> {
  if (pairs.length > maxCount) throw new S3Error(400, "BadRequest", `at most ${maxCount} tags are allowed`);
  const problem = problemOfTags(pairs);
  if (problem) throw new S3Error(400, "InvalidTag", problem);
  return Object.fromEntries(pairs);
}
