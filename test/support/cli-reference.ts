import type { Command } from "commander";
import { commandsBelow } from "../../src/cli/commands/completion.ts";
import { ADMIN_NOTE } from "../../src/cli/commands/help.ts";
import { program } from "../../src/cli/commands/program.ts";

/** Returns the text of docs/cli-reference.md, with the commands in the groups of `cask --help`. */
export function cliReference(): string {
  const cask = program({});
  const listed = cask
    .createHelp()
    .visibleCommands(cask)
    .filter((command) => command.name() !== "help");
  const blocks = [
    "# CLI reference",
    "<!-- Generated from src/cli/commands/ by `node test/support/write-cli-reference.ts`. Edit the commands, not this page. -->",
    "This page lists every command with its options. [The CLI](command-line.md) is an introduction, and\n[`cask server`](server.md) and [`cask mc`](minio-reference.md#set-up-scripts) have further details of their own.",
    asMarkdown(ADMIN_NOTE),
    "These options apply to all commands except `server` and `mc`:",
    optionTable(cask),
  ];
  for (const [heading, commands] of Map.groupBy(listed, (command) => command.helpGroup())) {
    blocks.push(`## ${heading.replace(":", "")}`);
    for (const top of commands) {
      const family = commandsBelow(cask).filter(({ path }) => path[0] === top.name());
      blocks.push(...family.flatMap(({ path, command }) => section(`cask ${path.join(" ")}`, command)));
    }
  }
  return `${blocks.filter((block) => block !== "").join("\n\n")}\n`;
}

function section(name: string, command: Command): string[] {
  const operands = command.usage().replace("[options]", "").trim();
  const description = command.description().replace(/^./, (letter) => letter.toUpperCase());
  return [
    `### \`${`${name} ${operands}`.trim()}\``,
    asMarkdown(description),
    optionTable(command),
    asMarkdown(textAfterHelp(command)),
  ];
}

function optionTable(command: Command): string {
  if (command.options.length === 0) return "";
  const help = command.createHelp();
  const rows = command.options.map((option) => {
    const meaning = help.optionDescription(option) + (option.mandatory ? " (required)" : "");
    return `| \`${option.flags}\` | ${asMarkdown(meaning)} |`;
  });
  return ["| Option | Meaning |", "| --- | --- |", ...rows].join("\n");
}

/** Commander has no getter for the text of `addHelpText`, so this takes it from the printed help. */
function textAfterHelp(command: Command): string {
  const chunks: string[] = [];
  command.configureOutput({ writeOut: (chunk) => chunks.push(chunk) }).outputHelp();
  return chunks.slice(1).join("").trim();
}

/** Marks variables, flags and placeholders as code. Markdown would otherwise take `<bucket>` for an HTML tag. */
function asMarkdown(text: string): string {
  const code = /`[^`]+`|(<\w+>\/?)+|\b[A-Z]+_[A-Z_…]+|--[a-z-]+/g;
  return text.replaceAll(code, (match) => (match.startsWith("`") ? match : `\`${match}\``));
}
