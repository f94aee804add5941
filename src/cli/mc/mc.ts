import { BUILD } from "../../core/version.ts";
import { Call, type ProcessIo } from "./call.ts";
import { COMMAND_SYNONYMS, COMMANDS, type Command, FLAG_SYNONYMS, GLOBAL_FLAGS } from "./commands.ts";
import { obsoleteFormOf, type ParsedLine } from "./obsolete.ts";

const ALL_FLAGS = [GLOBAL_FLAGS, "help version", ...[...COMMANDS.values()].map(([, , flags]) => flags ?? [])]
  .flat()
  .join(" ")
  .split(" ");
const VARIABLES = { "config-dir": "MC_CONFIG_DIR", json: "MC_JSON", insecure: "MC_INSECURE" };

/** Stands in for MinIO's client in set-up scripts and health checks. Returns the exit code. */
export async function mc(words: readonly string[], io: ProcessIo): Promise<number> {
  const call = new Call(io);
  for (const [flag, variable] of Object.entries(VARIABLES))
    if (io.env[variable]) call.flags.set(flag, [io.env[variable]]);
  await carryOut(call, words).catch((error: unknown) => call.fail(error));
  return call.exitCode;
}

async function carryOut(call: Call, words: readonly string[]): Promise<void> {
  const line = parse(call, [...words]);
  const { name, operands, flags } = line;
  const command = COMMANDS.get(name);
  if (call.has("version") && !name) return call.write(`mc version cask-${BUILD} (cask's stand-in for mc)\n`);
  if (call.has("help")) return call.write(`${usageOf(name)}\n`);
  const allowed = `${GLOBAL_FLAGS} ${command?.[2] ?? ""}`.replaceAll("=", "").trim().split(" ");
  for (const [flag, typed] of flags) {
    if (!allowed.includes(flag)) throw new Error(`the flag ${typed} is not supported. ${usageOf(name)}`);
  }
  if (!command) throw new Error(`a command is missing. ${usageOf(name)}`);
  if (!takes(command, operands.length)) throw new Error(`wrong number of arguments. ${usageOf(name)}`);
  call.obsoleteForm = obsoleteFormOf(line);
  await command[0](call, ...operands);
}

/** Flags may be anywhere, with one dash or two. Their values go into `call`. */
function parse(call: Call, words: string[]): ParsedLine {
  const operands: string[] = [];
  const typed: string[] = [];
  const flags = new Map<string, string>();
  let name = "";
  for (let word = words.shift(); word !== undefined; word = words.shift()) {
    const [, dashes, given = "", inline] = /^(--?)([^=]+)(?:=(.*))?$/s.exec(word) ?? [];
    const flag = FLAG_SYNONYMS.get(given) ?? given;
    const takesValue = ALL_FLAGS.includes(`${flag}=`);
    const isKnown = takesValue || ALL_FLAGS.includes(flag);
    const isSecret = dashes === "-" && !isKnown && COMMANDS.get(name)?.[1].split(" ")[operands.length] === "[SECRET]";
    if (word === "--") operands.push(...words.splice(0));
    else if (dashes && !isSecret) {
      if (!isKnown && !COMMANDS.has(name)) throw new Error(`the flag ${dashes}${given} is not supported`);
      const value = inline ?? (takesValue ? words.shift() : "true");
      if (value === undefined) throw new Error(`the flag ${word} needs a value`);
      if (isKnown && !takesValue && !/^(true|false|1|0)$/i.test(value))
        throw new Error(`${word}: expected true or false`);
      call.flags.set(flag, [...(call.flags.get(flag) ?? []), value]);
      flags.set(flag, dashes + given);
    } else if (COMMANDS.has(name)) operands.push(word);
    else if (name === "anonymous" && /^(none|private|download|upload|public)$/.test(word)) {
      name = "anonymous set";
      typed.push(word);
      operands.push(word);
    } else {
      typed.push(word);
      const longer = name ? `${name} ${word.replace(/^list$/, "ls").replace(/^remove$/, "rm")}` : word;
      name = COMMAND_SYNONYMS.get(longer) ?? longer;
      if (![...COMMANDS.keys(), ...COMMAND_SYNONYMS.keys()].some((each) => `${each} `.startsWith(`${name} `)))
        throw new Error(
          `cask's stand-in for mc does not support \`mc ${typed.join(" ")}\`. See \`mc --help\`, or use MinIO's client`,
        );
    }
  }
  return { name, typedName: typed.join(" "), operands, flags };
}

function takes([, operands]: Command, count: number): boolean {
  const all = operands.split(" ");
  return (
    count >= all.filter((each) => !each.startsWith("[")).length && (count <= all.length || operands.includes("..."))
  );
}

function usageOf(group: string): string {
  const shown = (flags: string) => flags.replaceAll(/\S+/g, "[--$&]").replaceAll("=", " VALUE");
  const lines = [...COMMANDS]
    .filter(([name]) => name.startsWith(group))
    .map(([name, [, operands, flags = ""]]) => `  mc ${name} ${operands} ${shown(flags)}`.trimEnd());
  return ["cask's stand-in for mc takes:", ...lines, `Flags of all commands: ${shown(GLOBAL_FLAGS)}`].join("\n");
}
