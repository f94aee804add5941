import { MultilineError } from "../../../core/errors.ts";
import { BUILD } from "../../../core/version.ts";
import { Call, type ProcessIo } from "./call.ts";
import { COMMANDS, type Command, type Flag, GLOBAL_FLAGS } from "./commands.ts";
import { LineParser } from "./line-parser.ts";
import { obsoleteFormOf, type ParsedLine } from "./obsolete.ts";

/** The environment variables that stand for flags. */
const VARIABLES = { "config-dir": "MC_CONFIG_DIR", json: "MC_JSON", insecure: "MC_INSECURE" };

/** Stands in for MinIO's client in set-up scripts and health checks. Returns the exit code. */
export async function mc(args: readonly string[], io: ProcessIo): Promise<number> {
  const call = new Call(io);
  for (const [flag, variable] of Object.entries(VARIABLES)) {
    if (io.env[variable]) call.flags.set(flag, [io.env[variable]]);
  }
  await carryOut(call, args).catch((error: unknown) => call.fail(error));
  return call.exitCode;
}

async function carryOut(call: Call, args: readonly string[]): Promise<void> {
  const line = new LineParser(call, args).parse();
  if (call.has("version") && line.name === "") return call.write(`mc version cask-${BUILD} (cask's stand-in for mc)\n`);
  if (call.has("help")) return call.write(`${usageOf(line.name)}\n`);
  const command = commandOf(line);
  call.obsoleteForm = obsoleteFormOf(line);
  await command.run(call, ...line.operands);
}

/** Throws unless the command supports the whole line. An ignored flag, such as `--dry-run`, could cost data. */
function commandOf({ name, operands, flags }: ParsedLine): Command {
  const command = COMMANDS.get(name);
  const allowed = [...GLOBAL_FLAGS, ...(command?.flags ?? [])].map((flag) => flag.name);
  for (const [flag, typed] of flags) {
    if (!allowed.includes(flag))
      throw new MultilineError("BAD_REQUEST", `the flag ${typed} is not supported. ${usageOf(name)}`);
  }
  if (!command) throw new MultilineError("BAD_REQUEST", `a command is missing. ${usageOf(name)}`);
  if (!acceptsOperands(command, operands.length))
    throw new MultilineError("BAD_REQUEST", `wrong number of arguments. ${usageOf(name)}`);
  return command;
}

function acceptsOperands({ operands }: Command, count: number): boolean {
  const minCount = operands.filter(({ isOptional }) => !isOptional).length;
  const maxCount = operands.some(({ isRepeated }) => isRepeated) ? Number.POSITIVE_INFINITY : operands.length;
  return count >= minCount && count <= maxCount;
}

function usageOf(group: string): string {
  const lines = ["cask's stand-in for mc takes:"];
  for (const [name, { operands, flags }] of COMMANDS) {
    if (!name.startsWith(group)) continue;
    const syntax = [...operands.map(({ usage }) => usage), ...flags.map(usageOfFlag)];
    lines.push(`  mc ${name} ${syntax.join(" ")}`);
  }
  lines.push(`Flags of all commands: ${GLOBAL_FLAGS.map(usageOfFlag).join(" ")}`);
  return lines.join("\n");
}

function usageOfFlag({ name, takesValue }: Flag): string {
  return takesValue ? `[--${name} VALUE]` : `[--${name}]`;
}
