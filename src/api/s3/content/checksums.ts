import { ALGORITHMS, type Algorithm, type Hasher, hasherOf } from "../../../core/hashing/hashers.ts";
import type { ByteRange } from "../../../dht/peer/peer.ts";
import type {
  MultipartUpload,
  ObjectDetails,
  ObjectPart,
  ObjectVersion,
} from "../../../model/metadata/object-version.ts";
import { S3Error } from "../errors.ts";
import { combineCrcs } from "./combine-crcs.ts";

export const CHECKSUM_PREFIX = "x-amz-checksum-";
const WITH_CHECKSUM = /^x-amz-checksum-(?!(algorithm|mode|type)$)/;
const TYPE = "x-amz-checksum-type";
const ALGORITHM = "x-amz-checksum-algorithm";

/** Checksums of an object, by the names of their headers, and `x-amz-checksum-type`. */
export type Checksums = Readonly<Record<string, string>>;

/** How a multipart upload is verified. COMPOSITE is the checksum of the part checksums. */
export interface ChecksumMode {
  readonly algorithm: string;
  readonly type: "COMPOSITE" | "FULL_OBJECT";
}

export async function checksumOf(hasher: Hasher): Promise<string> {
  return Buffer.from(await hasher.digest()).toString("base64");
}

/** Parses the name of a checksum algorithm, in any case. Throws InvalidRequest for an unknown one. */
export function checkAlgorithm(text: string, header: string): string {
  const name = text.toLowerCase();
  if (Object.hasOwn(ALGORITHMS, name)) return name;
  throw new S3Error(400, "InvalidRequest", `${header}: there is no checksum algorithm ${name.slice(0, 20)}`);
}

export function isChecksum(algorithm: string, text: string): boolean {
  const bytes = Buffer.from(text, "base64");
  return bytes.length === ALGORITHMS[algorithm]?.bytes && bytes.toString("base64") === text;
}

/** Returns the checksum among headers or elements. Throws InvalidRequest for several, or an unknown one. */
export function checksumIn(headers: Readonly<Record<string, unknown>>): { algorithm: string; value: string } | null {
  const found = Object.keys(headers)
    .filter((name) => WITH_CHECKSUM.test(name) && headers[name] !== undefined)
    .map((name) => checkAlgorithm(name.slice(CHECKSUM_PREFIX.length), name));
  if (found.length > 1) throw new S3Error(400, "InvalidRequest", "send one checksum, not several");
  const [algorithm] = found;
  return algorithm === undefined ? null : { algorithm, value: String(headers[CHECKSUM_PREFIX + algorithm]) };
}

/** Rejects with BadDigest if a small body does not match the checksum in its headers. */
export async function checkChecksum(headers: Readonly<Record<string, unknown>>, body: Uint8Array): Promise<void> {
  const given = checksumIn(headers);
  if (!given) return;
  const hasher = hasherOf(given.algorithm);
  hasher.update(body);
  if ((await checksumOf(hasher)) === given.value) return;
  throw new S3Error(400, "BadDigest", `the body does not match ${CHECKSUM_PREFIX}${given.algorithm}`);
}

/** What `x-amz-checksum-algorithm` and `x-amz-checksum-type` ask for, or null. */
export function modeIn(headers: Readonly<Record<string, unknown>>): ChecksumMode | null {
  const type = checkType(headers[TYPE]);
  if (headers[ALGORITHM] === undefined) {
    if (type === undefined) return null;
    throw new S3Error(400, "InvalidRequest", `${TYPE} needs ${ALGORITHM}`);
  }
  const algorithm = checkAlgorithm(String(headers[ALGORITHM]), ALGORITHM);
  const isCrc = ALGORITHMS[algorithm]?.polynomial !== undefined;
  const isPossible = type === undefined || (type === "COMPOSITE" ? algorithm !== "crc64nvme" : isCrc);
  if (!isPossible) throw new S3Error(400, "InvalidRequest", `${algorithm} has no checksums of the type ${type}`);
  return { algorithm, type: type ?? (algorithm === "crc64nvme" ? "FULL_OBJECT" : "COMPOSITE") };
}

export function checkType(given: unknown): ChecksumMode["type"] | undefined {
  const type = given === undefined ? undefined : String(given).toUpperCase();
  if (type === undefined || type === "COMPOSITE" || type === "FULL_OBJECT") return type;
  throw new S3Error(400, "InvalidRequest", `${TYPE} must be COMPOSITE or FULL_OBJECT`);
}

/** Encodes the mode of an incomplete multipart upload, for the field that will later hold its checksums. */
export function keptMode(mode: ChecksumMode | null): Checksums {
  return mode === null ? {} : { [ALGORITHM]: mode.algorithm.toUpperCase(), [TYPE]: mode.type };
}

export function modeOf({ details }: Pick<MultipartUpload, "details">): ChecksumMode | null {
  return modeIn(details.checksums ?? {});
}

/** The checksum mode of a stored object, or null. */
export function modeOfObject({
  details: { checksums },
}: {
  readonly details: Pick<ObjectDetails, "checksums">;
}): ChecksumMode | null {
  if (!checksums) return null;
  const algorithm = Object.keys(ALGORITHMS).find((name) => checksums[CHECKSUM_PREFIX + name] !== undefined);
  return algorithm === undefined ? null : { algorithm, type: checkType(checksums[TYPE]) ?? "FULL_OBJECT" };
}

/** The checksum of one part, if the multipart upload used checksums. */
export function checksumsOfPart(object: ObjectVersion, { checksum }: ObjectPart): Checksums {
  const algorithm = modeOfObject(object)?.algorithm;
  return checksum === undefined || algorithm === undefined ? {} : { [CHECKSUM_PREFIX + algorithm]: checksum };
}

/** The checksum headers for a range. Only a whole object or a whole part has them. */
export function checksumsOfRange(object: ObjectVersion, range: ByteRange | null): Checksums {
  const { parts, checksums = {} } = object.details;
  if (!range) return checksums;
  let start = 0;
  for (const part of parts) {
    const isMeant = start === range.start && start + part.sizeBytes === range.end + 1;
    if (isMeant && part.checksum) return { ...checksumsOfPart(object, part), [TYPE]: checksums[TYPE] ?? "FULL_OBJECT" };
    start += part.sizeBytes;
  }
  return range.start === 0 && range.end + 1 === object.sizeBytes ? checksums : {};
}

/** Computes the checksum of an object from those of its parts. */
export async function combined({ algorithm, type }: ChecksumMode, parts: readonly ObjectVersion[]): Promise<Checksums> {
  const header = CHECKSUM_PREFIX + algorithm;
  const values = parts.map(({ details, sizeBytes }) => {
    return { bytes: Buffer.from(details.checksums?.[header] ?? "", "base64"), sizeBytes };
  });
  const { polynomial = 0n } = ALGORITHMS[algorithm] as Algorithm;
  if (type === "FULL_OBJECT") {
    return { [header]: (await combineCrcs(polynomial, values)).toString("base64"), [TYPE]: type };
  }
  const hasher = hasherOf(algorithm);
  for (const { bytes } of values) hasher.update(bytes);
  return { [header]: `${await checksumOf(hasher)}-${parts.length}`, [TYPE]: type };
}

/** Returns checksums as XML elements, such as `ChecksumCRC32` and `ChecksumType`. */
export function checksumElements(checksums: Checksums = {}): Record<string, string> {
  return Object.fromEntries(
    Object.entries(checksums).map(([header, value]) => [header === TYPE ? "ChecksumType" : elementOf(header), value]),
  );
}

const HEADER_OF_ELEMENT = Object.keys(ALGORITHMS).map((name) => {
  const header = CHECKSUM_PREFIX + name;
  return [elementOf(header), header] as const;
});

/** Reads the checksums in an element of XML, by the names of their headers. */
export function checksumsInXml(element: Readonly<Record<string, unknown>>): Record<string, unknown> {
  const given: Record<string, unknown> = {};
  for (const [name, header] of HEADER_OF_ELEMENT) if (element[name] !== undefined) given[header] = element[name];
  return given;
}

function elementOf(header: string): string {
  return `Checksum${header.slice(CHECKSUM_PREFIX.length).toUpperCase()}`;
}

/** `ChecksumAlgorithm` and `ChecksumType` for object listings. */
export function algorithmElements(object: Pick<MultipartUpload, "details">): Record<string, string | undefined> {
  const mode = modeOfObject(object);
  return { ChecksumAlgorithm: mode?.algorithm.toUpperCase(), ChecksumType: mode?.type };
}

export const FULL_OBJECT: Checksums = { [TYPE]: "FULL_OBJECT" };
