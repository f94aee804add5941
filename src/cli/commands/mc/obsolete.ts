/**
 * Forms that MinIO's client no longer carries out. A script with one may have done nothing for years, so it must not
 * begin to publish or delete objects on a server that has taken over MinIO's volume.
 */
export interface ObsoleteForm {
  readonly typed: string;
  readonly current: string;
  /** The exit code that MinIO's client has for this form. */
  readonly exitCode: 0 | 1;
}

/** An alias revives all later lines of its script. */
export const OBSOLETE_ALIAS: ObsoleteForm = { typed: "mc config host add", current: "mc alias set", exitCode: 1 };

export class ObsoleteFormError extends Error {
  readonly exitCode: number;

  constructor({ typed, current, exitCode }: ObsoleteForm) {
    super(
      `\`${typed}\` does nothing in MinIO's current client, nor on this server, which has taken over a MinIO volume. If you mean it, use \`${current}\``,
    );
    this.exitCode = exitCode;
  }
}

export interface ParsedLine {
  /** The command's current name, and the words that named it. */
  readonly name: string;
  readonly typedName: string;
  readonly operands: readonly string[];
  /** How each flag was typed, by its current name. */
  readonly flags: ReadonlyMap<string, string>;
}

/** Returns undefined for a current form, and for an old one that can neither publish nor delete. */
export function obsoleteFormOf({ name, typedName, operands, flags }: ParsedLine): ObsoleteForm | undefined {
  const form = { typed: `mc ${typedName}`, current: `mc ${name}`, exitCode: 1 } as const;
  const publishes = name.startsWith("anonymous set") && !/^(none|private)$/.test(operands[0] ?? "");
  if (publishes && typedName.startsWith("policy")) return { ...form, exitCode: 0 };
  if ((publishes || name === "alias set") && typedName !== name) return form;
  if (name === "alias set" && operands.length > 4) return { ...form, typed: "mc alias set … API", current: "--api" };
  if (name === "ilm add" && flags.has("id")) return { ...form, typed: "mc ilm add --id", current: "mc ilm import" };
  for (const [flag, typed] of flags) {
    if (/-(lookup|config-folder)$/.test(typed)) return { ...form, typed, current: `--${flag}` };
  }
  return undefined;
}
