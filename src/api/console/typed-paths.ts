import { CaskError } from "../../core/errors.ts";

/**
 * Throws BAD_REQUEST for an object key or a prefix that is written like the path of a file. S3 would take it literally,
 * and so it would name other objects than people mean.
 */
export function checkTypedPath(text: string): void {
  const problem = problemOf(text);
  if (problem !== null) throw new CaskError("BAD_REQUEST", `“${text.slice(0, 200)}” ${problem}`);
}

function problemOf(text: string): string | null {
  if (text !== text.trim()) return "begins or ends with a space: remove that";
  if (text.startsWith("/")) return "begins with a slash: write an object key or a prefix without it";
  if (text.includes("//")) return "has two slashes in a row: remove one";
  const folders = text.split("/").slice(0, -1);
  const isRelative = folders.some((name) => name === "." || name === "..");
  return isRelative ? "is a relative path: write it from the top of the bucket, without ./ and ../" : null;
}
