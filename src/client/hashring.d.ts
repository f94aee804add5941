/** What is used of the npm package, which has no types of its own. */
declare module "hashring" {
  class HashRing {
    constructor(
      servers: readonly string[] | Readonly<Record<string, { readonly vnodes: number }>>,
      hash?: (text: string) => number[],
      options?: { readonly "vnode count": number; readonly replicas: number; readonly "max cache size"?: number },
    );
    /** Returns `size` distinct servers, beginning with the one that owns the key. */
    range(key: string, size: number, unique: true): string[];
  }
  export = HashRing;
}
