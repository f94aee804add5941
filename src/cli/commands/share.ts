import type { SharedLink } from "../../api/schemas/files.ts";
import { pathTo } from "../../api/schemas/routes.ts";
import type { Cask } from "../../client/cask-on-node.ts";
import { CaskError } from "../../core/errors.ts";
import { parseKey } from "../../core/key.ts";
import type { Terminal } from "./terminal.ts";

/** Prints a link with which people can read an object or a blob for some time, without an access key. */
export async function share(cask: Cask, terminal: Terminal, target: string, time: string): Promise<void> {
  const [, first = "", name = ""] = /^([^/]*)\/?(.*)$/s.exec(target) ?? [];
  const isBlob = first.startsWith("sha1:");
  const link = await (isBlob ? cask.share(parseKey(first), { name, for: time }) : shareObject(cask, first, name, time));
  if (!link) throw new CaskError("NOT_FOUND", `${isBlob ? first : target} does not exist`);
  await terminal.result(link, link.url);
  const forEver = `everybody may read this ${isBlob ? "blob" : "object"}, so the link does not expire`;
  terminal.note(link.expires === null ? forEver : `valid until ${link.expires}`);
}

async function shareObject({ requests }: Cask, bucket: string, name: string, time: string) {
  if (bucket === "" || name === "") {
    throw new CaskError("BAD_REQUEST", "name an object or a blob: cask share <bucket>/<key>, or cask share sha1:<hex>");
  }
  const query = new URLSearchParams({ share: name, for: time });
  const response = await requests.send(`${pathTo("bucket", encodeURIComponent(bucket))}?${query}`);
  if (!response) return null;
  const { path, expires } = (await response.json()) as SharedLink;
  return { url: requests.node + path, expires };
}
