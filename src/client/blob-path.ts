/** Returns a blob's URL path. The blob gets its content type from `name`, such as `photo.png`. */
export function pathOfBlob(key: string, name = ""): string {
  // A URL would lose the hash to `..`, and `copies` is a route. Neither name has a type.
  const isUsable = !["..", "copies"].includes(name);
  return `/file/${key}/${isUsable ? encodeURIComponent(name) : ""}`;
}
