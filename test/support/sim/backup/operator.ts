import assert from "node:assert/strict";
import { parseArgs } from "node:util";
import type { RestoreOptions } from "../../../../src/cli/backup/restore.ts";
import { hasCode } from "../../../../src/core/errors.ts";
import type { BackupProcess } from "./backup-process.ts";

const OPTIONS = {
  keys: { type: "boolean" },
  snapshot: { type: "string" },
  at: { type: "string" },
  "accept-loss": { type: "boolean" },
} as const;

type Restore = (options: Partial<RestoreOptions>) => Promise<unknown>;

/** Knows nothing about a loss but what cask prints, and runs exactly that. */
export class Operator {
  private readonly terminal: BackupProcess;
  private readonly restore: Restore;

  constructor(terminal: BackupProcess, restore: Restore = (options) => terminal.restore(options)) {
    this.terminal = terminal;
    this.restore = restore;
  }

  /** Runs the restore that a warning advises. If that asks, runs each choice that it needs, in order. Returns their number. */
  async restoreAsAdvised(warning: string): Promise<number> {
    const options = /restore with (--snapshot \S+ --at \S+Z)/.exec(warning)?.[1];
    const command = options ? `cask restore /backup ${options}` : commandIn(warning, "restore");
    try {
      await this.run(command);
      return 0;
    } catch (error) {
      if (!hasCode(error, "PRECONDITION_FAILED")) throw error;
      const choices = [
        ...error.message.matchAll(/^ {2}(--.*?) {2}.*(Restore it first|before the loss|restore it too)/gm),
      ];
      for (const [, choice] of choices) await this.run(`${command} ${choice}`);
      return choices.length;
    }
  }

  acceptAsAdvised(warning: string): Promise<void> {
    return this.run(commandIn(warning, "backup"));
  }

  async run(command: string): Promise<void> {
    const { positionals, values } = parseArgs({ args: command.split(" "), options: OPTIONS, allowPositionals: true });
    const [, name, ...operands] = positionals;
    assert.deepEqual(operands, ["/backup"]);
    const problems: string[] = [];
    const onProblem = (problem: string) => void problems.push(problem);
    const atMs = values.at === undefined ? undefined : Date.parse(values.at);
    if (name === "backup") await this.terminal.backUp({ acceptsLoss: values["accept-loss"], onProblem });
    else await this.restore({ snapshot: values.snapshot, atMs, keys: values.keys, onProblem });
    assert.equal(problems.length, 0, `${command}: ${problems.join("; ")}`);
  }
}

function commandIn(warning: string, name: "backup" | "restore"): string {
  return new RegExp(`"(cask ${name} [^"]+)"`).exec(warning)?.[1] ?? assert.fail(`no ${name} is advised: ${warning}`);
}
