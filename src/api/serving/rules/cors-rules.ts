import type { CorsRule } from "../../../model/buckets/setting-values.ts";

export const CORS_METHODS = ["GET", "HEAD", "PUT", "POST", "DELETE"];
export const RULES_MAX_COUNT = 100;
export const HEADER_NAME = /^[\w!#$%&'*+.^`|~-]+$/;

/** Limits the size of a bucket's CORS rules, because every node stores them. */
const RULES_MAX_CHARS = 65_536;

/** Returns why a bucket can't have these rules, or null. */
export function problemOfRules(rules: readonly CorsRule[]): string | null {
  for (const { origins, methods, headers, exposed } of rules) {
    if (origins.length === 0 || methods.length === 0) return "a rule needs a site and a method";
    const method = methods.find((each) => !CORS_METHODS.includes(each));
    if (method !== undefined) return `the method ${method} is not supported`;
    const pattern = [...origins, ...headers].find((text) => text.split("*").length > 2);
    if (pattern !== undefined) return `${pattern} has more than one *`;
    const header = [...headers, ...exposed].find((text) => !HEADER_NAME.test(text));
    if (header !== undefined) return `${header} is not the name of a header`;
  }
  if (rules.length > RULES_MAX_COUNT) return `there are more than ${RULES_MAX_COUNT} rules`;
  return JSON.stringify(rules).length > RULES_MAX_CHARS
    ? `the rules have more than ${RULES_MAX_CHARS} characters`
    : null;
}

/** A bucket's own CORS rules override `origins`, which are those of CASK_S3_API_ORIGINS. */
export function corsInEffect(own: readonly CorsRule[], origins: readonly string[]): readonly CorsRule[] {
  return own.length > 0 ? own : [{ origins, methods: CORS_METHODS, headers: ["*"], exposed: ["*"] }];
}
