import { hash } from "node:crypto";
import * as v from "valibot";
import { systemCode } from "../../../core/errors.ts";
import { count, type Parsed, text } from "../../../core/json.ts";
import { StateFile } from "../../../dht/storage/fs/state-file.ts";
import { NewerFormat } from "../../../dht/storage/fs/volume-record.ts";

const FILE = "layout.json";

const SLOT = v.object({
  /** The name of the drive's node, which its replacement inherits. Null: a replacement gets a new one. */
  node: v.nullable(text),
  /** Where the drive was last seen. */
  path: text,
  /** See `Mount`. */
  mountDepth: count(),
  bindDepth: v.optional(count()),
});

const LAYOUT = v.object({
  cluster: text,
  machine: text,
  /** The URL of the machine's main port. Empty if it is not set up for other machines. */
  address: text,
  /** `plain`: the default quorums of a plain node. */
  quorums: v.picklist(["majority", "plain"]),
  /** Whether the operator has set CASK_CLUSTER_SECRET, which no drive stores. */
  isSecretGiven: v.boolean(),
  drives: v.array(SLOT),
});

/** Of two records of a machine, the one with the higher `revision` is the later one. */
const RECORD = v.object({ node: text, revision: count(), layout: LAYOUT });

export type Slot = Parsed<typeof SLOT>;
/** What all drives of a machine record alike. */
export type Layout = Parsed<typeof LAYOUT>;
export type LayoutRecord = Parsed<typeof RECORD>;

/** Returns null if there is no record. Rejects with BAD_ROOT if a later version wrote it, or it can't be opened. */
export async function readRecord(stateFolder: string): Promise<LayoutRecord | "damaged" | null> {
  try {
    const value = await new StateFile(stateFolder, FILE).read(parseRecord);
    return value && parseRecord(value);
  } catch (error) {
    if (error instanceof NewerFormat) throw error;
    // A record that this process may not read, for example, is intact. Only a bad sector counts as damage.
    const code = systemCode((error as Error).cause);
    if (code !== undefined && code !== "EIO") throw error;
    return "damaged";
  }
}

export function writeRecord(stateFolder: string, record: LayoutRecord): Promise<void> {
  return new StateFile(stateFolder, FILE).write({ ...record, checksum: checksumOf(record) });
}

function parseRecord(value: object): LayoutRecord {
  const record = v.parse(RECORD, value);
  if ("checksum" in value && value.checksum === checksumOf(record)) return record;
  throw new Error("wrong checksum");
}

/**
 * The schema puts the fields into one order. Older releases drop `bindDepth` before they check the sum, so it is left
 * out.
 */
function checksumOf(record: LayoutRecord): string {
  const summed = (name: string, value: unknown) => (name === "bindDepth" ? undefined : value);
  return hash("sha256", JSON.stringify(v.parse(RECORD, record), summed));
}
