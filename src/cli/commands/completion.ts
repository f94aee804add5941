import type { Command } from "commander";
import { CaskError } from "../../core/errors.ts";

interface NestedCommand {
  /** The names that lead to the command, such as `["key", "add"]`. */
  readonly path: readonly string[];
  readonly command: Command;
}

/** Returns a script that completes commands, options and local files in a shell. */
export function completion(program: Command, shell: string): string {
  if (shell === "bash") return inBash(program);
  if (shell === "zsh") return `autoload -U +X bashcompinit && bashcompinit\n${inBash(program)}`;
  if (shell === "fish") return inFish(program);
  throw new CaskError("BAD_REQUEST", `${shell}: expected bash, zsh or fish`);
}

/** Returns the commands at all depths below `parent`, each before its own subcommands. */
export function commandsBelow(parent: Command, parentPath: readonly string[] = []): NestedCommand[] {
  return parent.commands.flatMap((command) => {
    const path = [...parentPath, command.name()];
    return [{ path, command }, ...commandsBelow(command, path)];
  });
}

/** The subcommands and options that may follow a command. */
function candidatesAfter({ commands, options }: Command): string[] {
  return [...commands.map((command) => command.name()), ...options.flatMap(({ long }) => long ?? [])];
}

/** The script follows the typed words down the tree of commands, and skips those that name no command. */
function inBash(program: Command): string {
  const cases = commandsBelow(program).map(
    ({ path, command }) => `    ${path.join(":")}) words="${candidatesAfter(command).join(" ")}" ;;`,
  );
  return `_cask() {
  local i parent="" words="${candidatesAfter(program).join(" ")}"
  for ((i = 1; i < COMP_CWORD; i++)); do
    case "\${parent}\${COMP_WORDS[i]}" in
${cases.join("\n")}
    *) continue ;;
    esac
    parent="\${parent}\${COMP_WORDS[i]}:"
  done
  COMPREPLY=($(compgen -W "$words" -- "\${COMP_WORDS[COMP_CWORD]}"))
}
complete -o default -F _cask cask`;
}

function inFish(program: Command): string {
  const offer = (word: string) => (word.startsWith("--") ? `-l ${word.slice(2)}` : `-a ${word}`);
  const commands = program.commands.map(
    (command) => `-n __fish_use_subcommand ${offer(command.name())} -d ${JSON.stringify(command.description())}`,
  );
  const globalOptions = program.options.flatMap(({ long }) => long ?? []).map(offer);
  const nested = commandsBelow(program).flatMap(({ path, command }) => {
    const condition = path.map((name) => `__fish_seen_subcommand_from ${name}`).join("; and ");
    return candidatesAfter(command).map((word) => `-n "${condition}" ${offer(word)}`);
  });
  return [...commands, ...globalOptions, ...nested].map((rule) => `complete -c cask ${rule}`).join("\n");
}
