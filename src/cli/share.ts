import type { Cask } from "../client/cask-on-node.ts";
import { CaskError } from "../core/errors.ts";
import type { SharedLink } from "../protocol/files.ts";
import { pathTo } from "../protocol/routes.ts";
import type { Terminal } from "./terminal.ts";

/** Prints a link with which people can read `bucket/name` for some time, without an access key. */
export async function share(cask: Cask, terminal: Terminal, file: string, time: string): Promise<void> {
  const [, bucket, name] = /^([^/]+)\/(.+)$/s.exec(file) ?? [];
  if (!bucket || !name) throw new CaskError("BAD_REQUEST", "name an object: cask share <bucket>/<key>");
  const query = new URLSearchParams({ share: name, for: time });
  const response = await cask.requests.send(`${pathTo("bucket", encodeURIComponent(bucket))}?${query}`);
  if (!response) throw new CaskError("NOT_FOUND", `${file} does not exist`);
  const { path, expires } = (await response.json()) as SharedLink;
  const url = cask.requests.node + path;
  await terminal.result({ url, expires }, url);
  terminal.note(
    expires === null ? "everybody may read this object, so the link does not expire" : `valid until ${expires}`,
  );
}
