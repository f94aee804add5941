import { MsgpackReader } from "./msgpack-reader.ts";
import type { MsgpackWriter } from "./msgpack-writer.ts";
import { Refused } from "./refused.ts";

type FieldKind = "u8" | "u16" | "u32" | "int" | "bool" | "bytes" | "text";

/** The fields in Go's order of declaration, which applies if a struct is encoded as an array. */
export type StructLayout = Readonly<Record<string, FieldKind>>;

type ValueOf<K extends FieldKind> = K extends "text"
  ? string
  : K extends "bytes"
    ? Uint8Array | null
    : K extends "bool"
      ? boolean
      : number;

/** Here, the names of fields begin with a small letter. */
export type StructOf<L extends StructLayout> = {
  readonly [Name in keyof L as Uncapitalize<Name & string>]: ValueOf<L[Name]>;
};

/** The requester of a ping. Its fields are left out if they are empty. */
const SOURCE = { SourceAddr: "bytes", SourcePort: "u16", SourceNode: "text" } as const;

export const STRUCTS = {
  ping: { SeqNo: "u32", Node: "text", ...SOURCE },
  indirectPing: { SeqNo: "u32", Target: "bytes", Port: "u16", Node: "text", Nack: "bool", ...SOURCE },
  ack: { SeqNo: "u32", Payload: "bytes" },
  nack: { SeqNo: "u32" },
  /** Only logged, so it need not be valid text. */
  error: { Error: "bytes" },
  suspect: { Incarnation: "u32", Node: "text", From: "text" },
  alive: { Incarnation: "u32", Node: "text", Addr: "bytes", Port: "u16", Meta: "bytes", Vsn: "bytes" },
  dead: { Incarnation: "u32", Node: "text", From: "text" },
  pushPullHeader: { Nodes: "int", UserStateLen: "int", Join: "bool" },
  userMsgHeader: { UserMsgLen: "int" },
  pushNodeState: {
    Name: "text",
    Addr: "bytes",
    Port: "u16",
    Meta: "bytes",
    Incarnation: "u32",
    State: "int",
    Vsn: "bytes",
  },
  compress: { Algo: "u8", Buf: "bytes" },
} as const satisfies Record<string, StructLayout>;

interface Field {
  readonly goName: string;
  readonly name: string;
  readonly kind: FieldKind;
  readonly isOptional: boolean;
}

/** The fields of each struct in the order in which Go writes them. */
const FIELDS = new Map<StructLayout, readonly Field[]>(
  Object.values(STRUCTS).map((layout) => [
    layout,
    Object.entries(layout)
      .map(([goName, kind]) => {
        const name = goName.charAt(0).toLowerCase() + goName.slice(1);
        return { goName, name, kind, isOptional: goName in SOURCE };
      })
      .sort((a, b) => (a.goName < b.goName ? -1 : 1)),
  ]),
);

/** Like Go: missing fields are zero, unknown ones skipped, the last of equal ones counts. */
export function readStruct<L extends StructLayout>(bytes: Uint8Array, layout: L): StructOf<L> {
  const reader = new MsgpackReader(bytes);
  const fields = FIELDS.get(layout) as readonly Field[];
  const values: Record<string, unknown> = {};
  for (const { name, kind } of fields) values[name] = ZEROS[kind];
  const container = reader.container();
  const names = container?.kind === "array" ? Object.keys(layout) : null;
  for (let i = 0; i < (container?.count ?? 0); i++) {
    const goName = names ? names[i] : reader.key();
    const field = fields.find((each) => each.goName === goName);
    if (field) values[field.name] = READERS[field.kind](reader);
    else reader.skip(1);
  }
  return values as StructOf<L>;
}

const ZEROS = { u8: 0, u16: 0, u32: 0, int: 0, bool: false, bytes: null, text: "" } as const;

const READERS: Readonly<Record<FieldKind, (reader: MsgpackReader) => unknown>> = {
  u8: (reader) => reader.uint(0xff),
  u16: (reader) => reader.uint(0xffff),
  u32: (reader) => reader.uint(0xffff_ffff),
  int: (reader) => reader.int(),
  bool: (reader) => reader.bool(),
  bytes: (reader) => reader.raw(),
  text: (reader) => reader.text(),
};

/** Writes a map with Go's names. */
export function writeStruct<L extends StructLayout>(
  writer: MsgpackWriter,
  layout: L,
  values: Omit<StructOf<L>, keyof StructOf<typeof SOURCE>>,
): MsgpackWriter {
  const all = values as Readonly<Record<string, unknown>>;
  const fields = (FIELDS.get(layout) as readonly Field[]).filter(
    ({ name, isOptional }) => !isOptional || !isEmpty(all[name]),
  );
  writer.map(fields.length);
  for (const { goName, name, kind } of fields) writeField(writer.text(goName), kind, all[name]);
  return writer;
}

function isEmpty(value: unknown): boolean {
  return !value || (value instanceof Uint8Array && value.length === 0);
}

function writeField(writer: MsgpackWriter, kind: FieldKind, value: unknown): void {
  if (kind === "text") writer.text(value as string);
  else if (kind === "bytes") writer.raw(value as Uint8Array | null);
  else if (kind === "bool") writer.bool(value as boolean);
  else if (kind === "int") writer.int(value as number);
  else writer.uint(value as number);
}

/** Go writes counts and lengths as `int`. Negative or huge ones crash a Go process. */
export function checkedCount(what: string, value: number, max: number): number {
  if (value < 0 || value > max) throw new Refused("limit", `${what} (${value}) exceeds limit`);
  return value;
}
