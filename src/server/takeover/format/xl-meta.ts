/** Decodes `xl.meta`, which has the versions of one object. `../README.md` describes the format. */
import * as v from "valibot";
import { messageOf } from "../../../core/errors.ts";
import { count, listOf, mapOf } from "../../../core/json.ts";
import { MIB } from "../../../core/limits.ts";
import { PARTS_MAX_COUNT } from "../../../model/objects/multipart/multipart-uploads.ts";
import { Blocker, parser, unsupportedFormat } from "../problems.ts";
import type { Hashes } from "./hashes.ts";
import { unpackAll } from "./message-pack.ts";

export interface XlPart {
  readonly number: number;
  readonly storedBytes: number;
  /** Reliable only if the part is compressed. */
  readonly actualBytes: number;
}

export interface XlVersion {
  /** A UUID, or `null`. */
  readonly id: string;
  readonly modifiedMs: number;
  /** By lower-case names, without `x-minio-internal-`. */
  readonly internal: ReadonlyMap<string, Buffer>;
  /** The version's headers, by their names in lower case. */
  readonly headers: ReadonlyMap<string, Buffer>;
  /** Missing in a delete marker. */
  readonly data?: {
    readonly folder: string;
    readonly inline: Buffer | undefined;
    readonly blockBytes: number;
    readonly parts: readonly XlPart[];
  };
}

export const binary = v.custom<Buffer>(Buffer.isBuffer);

const integer = v.union([v.number(), v.bigint()]);
const number = v.pipe(integer, v.transform(Number));
const uuid = v.pipe(binary, v.length(16), v.transform(uuidOf));
const fields = v.pipe(v.nullish(mapOf(v.nullable(binary)), {}), v.transform(byName));
const ofParts = <Item extends v.GenericSchema>(item: Item) => v.nullish(listOf(item, PARTS_MAX_COUNT), []);
const common = { ID: uuid, MTime: integer, MetaSys: fields };

const fileIn = parser(v.tuple([binary, number, v.optional(v.literal(1)), v.optional(mapOf(binary))]));
const listIn = parser(v.tupleWithRest([number, number, number], binary));
const entryIn = parser(
  v.object({
    DelObj: v.nullish(v.object(common)),
    V2Obj: v.nullish(
      v.object({
        ...common,
        MetaUsr: fields,
        DDir: uuid,
        EcM: v.literal(1),
        EcBSize: v.pipe(number, count(MIB, 10 * MIB)),
        PartNums: ofParts(count(0, PARTS_MAX_COUNT)),
        PartSizes: ofParts(v.pipe(number, count())),
        PartASizes: ofParts(number),
        Size: number,
      }),
    ),
  }),
);

/** Returns the versions, the latest first. */
export function readXlMeta(bytes: Buffer, hashes: Hashes): XlVersion[] {
  try {
    if (bytes.length < 8 || bytes.toString("latin1", 0, 4) !== "XL2 ") throw new Error("it lacks its header");
    const format = `${bytes.readUInt16LE(4)}.${bytes.readUInt16LE(6)}`;
    if (format !== "1.3") throw unsupportedFormat(`its xl.meta has the format ${format}`);
    const [list, checksum, , inline = {}] = fileIn(unpackAll(bytes.subarray(8)));
    if (hashes.ofMetadata(list) !== checksum) throw new Error("its checksum is wrong");
    const [, layout, length, ...entries] = listIn(unpackAll(list));
    if (layout > 3) throw unsupportedFormat(`its xl.meta has the layout ${layout}`);
    const versions = entries.flatMap((entry, i) => (i % 2 ? versionIn(entry, inline) : []));
    // A free version only reminds MinIO to clean up a remote tier.
    const visible = versions.filter(({ internal }) => !internal.has("free-version"));
    if (versions.length !== length || new Set(visible.map(({ id }) => id)).size < visible.length)
      throw new Error("versions are missing or repeated");
    return visible;
  } catch (error) {
    throw error instanceof Blocker ? error : new Error(`its xl.meta is damaged: ${messageOf(error)}`);
  }
}

type Inline = Readonly<Record<string, Buffer>>;

function versionIn(entry: Buffer, inline: Inline): XlVersion {
  const { V2Obj: object, DelObj: marker } = entryIn(unpackAll(entry)[0]);
  const either = object ?? marker;
  if (!either) throw unsupportedFormat("a version has a format from before 2020");
  const id = /^[0-]+$/.test(either.ID) ? "null" : either.ID;
  const version = { id, modifiedMs: Math.max(0, Number(BigInt(either.MTime) / 1_000_000n)), internal: either.MetaSys };
  if (!object) return { ...version, headers: new Map() };
  const parts = object.PartNums.map((partNumber, i) => ({
    number: partNumber,
    storedBytes: object.PartSizes[i] ?? Number.NaN,
    actualBytes: object.PartASizes[i] ?? Number.NaN,
  }));
  if (parts.reduce((sum, { storedBytes }) => sum + storedBytes, 0) !== object.Size)
    throw new Error("the sizes of its parts don't add up");
  if (parts.length === 0) parts.push({ number: 1, storedBytes: 0, actualBytes: 0 });
  const own = parts.length === 1 ? inline[id] : undefined;
  return {
    ...version,
    headers: object.MetaUsr,
    data: { folder: object.DDir, inline: own, blockBytes: object.EcBSize, parts },
  };
}

function uuidOf(bytes: Buffer): string {
  return bytes.toString("hex").replace(/^(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-");
}

/** Of two spellings, the one in lower case wins: MinIO uses it when it changes a lock. */
function byName(given: Readonly<Record<string, Buffer | null>>): ReadonlyMap<string, Buffer> {
  const nameOf = (key: string) => key.toLowerCase().replace("x-minio-internal-", "");
  return new Map(
    Object.keys(given)
      .sort()
      .map((key) => [nameOf(key), given[key] ?? Buffer.alloc(0)]),
  );
}
