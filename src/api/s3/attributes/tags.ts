import { BUCKET_TAGS_MAX_COUNT, OBJECT_TAGS_MAX_COUNT } from "../../http/transfer/tag-rules.ts";
import { tagsOf } from "../../serving/rules/tags.ts";
import type { S3Request } from "../request.ts";
import { checkElements, listOf, malformed } from "../xml.ts";

export type Tags = Readonly<Record<string, string>>;

/** Returns the tags in the header of an upload, or undefined. */
export function tagsIn({ headers }: Pick<S3Request, "headers">): Tags | undefined {
  const header = headers["x-amz-tagging"];
  if (header === undefined) return undefined;
  return tagsOf([...new URLSearchParams(String(header))], OBJECT_TAGS_MAX_COUNT);
}

/** Reads `TagSet` in the body of a request, or in one of its elements. */
export function tagsInXml(parent: Readonly<Record<string, unknown>>, maxCount = BUCKET_TAGS_MAX_COUNT): Tags {
  const [set] = listOf(parent["TagSet"] === "" ? {} : parent["TagSet"]);
  if (!set) throw malformed();
  const pairs = listOf(set["Tag"]).map((tag) => {
    checkElements(tag, ["Key", "Value"]);
    const { Key, Value } = tag;
    if (typeof Key === "string" && typeof Value === "string") return [Key, Value] as const;
    throw malformed();
  });
  return tagsOf(pairs, maxCount);
}
