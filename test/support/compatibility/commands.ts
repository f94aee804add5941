import type { Command } from "commander";
import type { Checkout } from "./checkout.ts";

export async function* commands(checkout: Checkout): AsyncIterable<string> {
  const { program } = await checkout.import("src/cli/commands/program.ts");
  yield* commandTree("cask", program({}));
  yield* serverFlags(checkout);
  yield* mcCommands(checkout);
}

function* commandTree(name: string, command: Command): Iterable<string> {
  yield name;
  for (const { long, short, required } of command.options) {
    const value = required ? " VALUE" : "";
    if (long) yield `${name} ${long}${value}`;
    if (short) yield `${name} ${short}${value}`;
  }
  for (const subcommand of command.commands) {
    for (const spelling of [subcommand.name(), ...subcommand.aliases()]) {
      yield* commandTree(`${name} ${spelling}`, subcommand);
    }
  }
}

/** Reads the source, because the table is not exported and the help leaves out some flags. */
function* serverFlags(checkout: Checkout): Iterable<string> {
  const source = checkout.read("src/config/minio/command-line.ts");
  const rows = source.matchAll(/^ +"?([a-z-]+)"?: \{ type: "(string|boolean)"(?:, short: "(\w)")?/gm);
  for (const [, long, type, short] of rows) {
    const value = type === "string" ? " VALUE" : "";
    yield `cask server --${long}${value}`;
    if (short) yield `cask server -${short}${value}`;
  }
}

async function* mcCommands(checkout: Checkout): AsyncIterable<string> {
  const { COMMANDS, COMMAND_SYNONYMS, FLAG_SYNONYMS, GLOBAL_FLAGS } = await checkout.import(
    "src/cli/commands/mc/commands.ts",
  );
  yield* mcFlags("cask mc", GLOBAL_FLAGS);
  for (const [name, command] of COMMANDS) {
    const flags = command.flags ?? command[2];
    yield `cask mc ${name}`;
    if (flags) yield* mcFlags(`cask mc ${name}`, flags);
  }
  for (const [synonym, name] of COMMAND_SYNONYMS) yield `cask mc ${synonym} (means ${name})`;
  for (const [synonym, flag] of FLAG_SYNONYMS) yield `cask mc ${withDashes(synonym)} (means ${withDashes(flag)})`;
}

/** Version 0.5 declares a command as a tuple, and its flags as one string. */
function mcFlags(command: string, flags: string | readonly { name: string; takesValue: boolean }[]): string[] {
  if (typeof flags !== "string")
    return flags.map(({ name, takesValue }) => `${command} --${name}${takesValue ? " VALUE" : ""}`);
  return flags.split(" ").map((flag) => `${command} --${flag.replace("=", " VALUE")}`);
}

function withDashes(flag: string): string {
  return flag.length === 1 ? `-${flag}` : `--${flag}`;
}
