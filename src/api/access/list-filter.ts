import { CaskError } from "../../core/errors.ts";
import { isBelow } from "../../core/grants.ts";
import { keyAfter } from "../../model/metadata/object-key.ts";
import type { Version } from "../../model/metadata/object-version.ts";
import type { Listing } from "../../model/metadata/store/lists.ts";
import type { ListQuery } from "../../model/objects/lookup.ts";

/** Restricts a listing to the prefixes that the caller may list. */
export class ListFilter {
  /** The visible prefixes, sorted in listing order. None is a prefix of another. */
  readonly prefixes: readonly string[];
  /** Hides the versions of deleted buckets in history listings. See `HistoryAccess`. */
  private readonly isHidden: ListQuery["isHidden"];
  private readonly publicPrefixes: readonly string[];

  /** Object keys with a `..` segment never match an access key's prefix, but do match a public one. */
  constructor(ofKey: readonly string[], publicPrefixes: readonly string[] = [], isHidden?: ListQuery["isHidden"]) {
    this.isHidden = isHidden;
    this.publicPrefixes = publicPrefixes;
    const unique = [...new Set([...ofKey, ...publicPrefixes])];
    this.prefixes = unique
      .filter((prefix) => !unique.some((other) => other !== prefix && prefix.startsWith(other)))
      .sort((a, b) => Buffer.compare(Buffer.from(a), Buffer.from(b)));
  }

  get isAll(): boolean {
    return this.prefixes[0] === "";
  }

  has(name: string): boolean {
    return this.prefixes.some((prefix) => name.startsWith(prefix));
  }

  /** Whether any object with this prefix can be visible. */
  overlaps(prefix: string): boolean {
    return this.has(prefix) || this.prefixes.some((each) => each.startsWith(prefix));
  }

  /**
   * Lists as if the bucket held only the visible objects. Rejects with FORBIDDEN if nothing under the prefix can be
   * visible, because sync tools would take an empty listing as a reason to delete their copies.
   */
  async list<Entry extends Version>(
    all: (query: ListQuery) => Promise<Listing<Entry>>,
    asked: ListQuery,
  ): Promise<Listing<Entry>> {
    const query = this.isHidden ? { ...asked, isHidden: this.isHidden } : asked;
    if (this.isAll) return all(query);
    const { prefix = "", delimiter = "" } = query;
    const isVisible = (name: string) => isBelow("", name) || this.publicPrefixes.some((each) => name.startsWith(each));
    for (let rest = query; ;) {
      const page = await this.listBelowPrefixes(all, rest);
      const files = page.files.filter(({ name }) => isVisible(name));
      const folders = page.folders.filter(isVisible);
      if (page.isShort) return { ...page, files, folders };
      const ends = [files.at(-1)?.name ?? "", folders.at(-1) ?? ""];
      const last = ends.sort((a, b) => Buffer.compare(Buffer.from(a), Buffer.from(b)))[1] as string;
      if (page.next === null || page.next === last) return { ...page, files, folders, last };
      // The continuation marker must not reveal a filtered object key either.
      if (last !== "") return { files, folders, last, next: keyAfter(last, prefix, delimiter) };
      rest = { ...query, from: keyAfter(page.last, prefix, delimiter) || page.next };
    }
  }

  private async listBelowPrefixes<Entry extends Version>(
    all: (query: ListQuery) => Promise<Listing<Entry>>,
    query: ListQuery,
  ): Promise<Listing<Entry>> {
    const { prefix = "", delimiter = "", limit } = query;
    if (this.has(prefix)) return all(query);
    if (!this.overlaps(prefix)) {
      throw new CaskError(
        "FORBIDDEN",
        `this request may ${this.prefixes.length > 0 ? `list only ${this.prefixes.join(", ")}` : "not list these objects"}`,
      );
    }
    let page: Listing<Entry> = { files: [], folders: [], next: null, last: "" };
    for (const part of this.prefixes.filter((each) => each.startsWith(prefix))) {
      const at = delimiter === "" ? -1 : part.indexOf(delimiter, prefix.length);
      const commonPrefix = at < 0 ? null : part.slice(0, at + delimiter.length);
      if (commonPrefix === page.last) continue;
      const left = limit - page.files.length - page.folders.length;
      const found = await all({ ...query, prefix: part, limit: commonPrefix === null ? Math.max(left, 1) : 1 });
      const isEmpty = found.files.length + found.folders.length === 0;
      if (isEmpty && !found.isShort) continue;
      if (left === 0) return { ...page, next: keyAfter(page.last, prefix, delimiter) };
      const more =
        commonPrefix === null || isEmpty
          ? found
          : { files: [], folders: [commonPrefix], next: null, last: commonPrefix };
      page = { ...more, files: [...page.files, ...more.files], folders: [...page.folders, ...more.folders] };
      if (page.next !== null) break;
    }
    return page;
  }
}
