import type { Call } from "./call.ts";
import { COMMAND_SYNONYMS, COMMANDS, FLAG_SYNONYMS, flagsOf, GLOBAL_FLAGS } from "./commands.ts";
import type { ParsedLine } from "./obsolete.ts";

const ALL_FLAGS = [
  ...GLOBAL_FLAGS,
  ...flagsOf("help version"),
  ...[...COMMANDS.values()].flatMap(({ flags }) => flags),
];
const ALL_NAMES = [...COMMANDS.keys(), ...COMMAND_SYNONYMS.keys()];

/** Early releases of mc took these directly after `policy`, without `set`. */
const PERMISSION = /^(none|private|download|upload|public)$/;

/** An argument that looks like a flag. */
interface FlagArgument {
  /** The dashes and the name as they were typed. */
  readonly typed: string;
  readonly name: string;
  /** The text after `=`, if there is one. */
  readonly inlineValue: string | undefined;
  readonly isKnown: boolean;
  readonly takesValue: boolean;
}

/** Splits the arguments of mc into a command, operands and flags. Flags may stand anywhere, with one dash or two. */
export class LineParser {
  private readonly call: Call;
  private readonly remaining: string[];
  /** The command or group so far, such as `admin user`. */
  private name = "";
  private readonly typedName: string[] = [];
  private readonly operands: string[] = [];
  private readonly flags = new Map<string, string>();

  /** The values of flags go into `call` at once, so that `--json` also applies to an error in a later argument. */
  constructor(call: Call, args: readonly string[]) {
    this.call = call;
    this.remaining = [...args];
  }

  parse(): ParsedLine {
    const { remaining, operands, flags } = this;
    for (let arg = remaining.shift(); arg !== undefined; arg = remaining.shift()) {
      const flag = flagIn(arg);
      if (arg === "--") operands.push(...remaining.splice(0));
      else if (flag && !this.isSecret(flag)) this.addFlag(flag);
      else if (COMMANDS.has(this.name)) operands.push(arg);
      else this.extendName(arg);
    }
    return { name: this.name, typedName: this.typedName.join(" "), operands, flags };
  }

  private isSecret({ typed, isKnown }: FlagArgument): boolean {
    const nextOperand = COMMANDS.get(this.name)?.operands[this.operands.length];
    const hasTwoDashes = /^--./s.test(typed);
    return nextOperand?.isSecret === true && !isKnown && !hasTwoDashes;
  }

  private addFlag({ typed, name, inlineValue, isKnown, takesValue }: FlagArgument): void {
    // Once the command is known, the caller reports an unknown flag together with the command's usage.
    if (!isKnown && !COMMANDS.has(this.name)) throw new Error(`the flag ${typed} is not supported`);
    const value = inlineValue ?? (takesValue ? this.remaining.shift() : "true");
    if (value === undefined) throw new Error(`the flag ${typed} needs a value`);
    const isSwitch = isKnown && !takesValue;
    if (isSwitch && !/^(true|false|1|0)$/i.test(value)) throw new Error(`${typed}=${value}: expected true or false`);
    this.call.flags.set(name, [...(this.call.flags.get(name) ?? []), value]);
    this.flags.set(name, typed);
  }

  private extendName(arg: string): void {
    this.typedName.push(arg);
    if (this.name === "anonymous" && PERMISSION.test(arg)) {
      this.name = "anonymous set";
      this.operands.push(arg);
      return;
    }
    const subcommand = arg.replace(/^list$/, "ls").replace(/^remove$/, "rm");
    const longer = this.name === "" ? arg : `${this.name} ${subcommand}`;
    this.name = COMMAND_SYNONYMS.get(longer) ?? longer;
    if (isCommandOrGroup(this.name)) return;
    const typed = this.typedName.join(" ");
    throw new Error(
      `cask's stand-in for mc does not support \`mc ${typed}\`. See \`mc --help\`, or use MinIO's client`,
    );
  }
}

function flagIn(arg: string): FlagArgument | null {
  const [, dashes, given = "", inlineValue] = /^(--?)([^=]+)(?:=(.*))?$/s.exec(arg) ?? [];
  if (!dashes) return null;
  const name = FLAG_SYNONYMS.get(given) ?? given;
  const declared = ALL_FLAGS.filter((flag) => flag.name === name);
  const takesValue = declared.some((flag) => flag.takesValue);
  return { typed: dashes + given, name, inlineValue, isKnown: declared.length > 0, takesValue };
}

function isCommandOrGroup(name: string): boolean {
  return ALL_NAMES.some((each) => each === name || each.startsWith(`${name} `));
}
