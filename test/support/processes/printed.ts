import { program } from "../../../src/cli/commands/program.ts";
import { Terminal } from "../../../src/cli/commands/terminal.ts";

/** Runs the command in this process. Returns what it prints, and its exit code unless that is 0. */
export async function printedBy(url: string, line: string, env = {}): Promise<string[]> {
  const lines: string[] = [];
  jest.spyOn(Terminal.prototype, "note").mockImplementation((text) => void lines.push([text].flat().join("\n")));
  jest
    .spyOn(Terminal.prototype, "result")
    .mockImplementation(async (json, text) => void lines.push([text].flat().join("\n") || JSON.stringify(json)));
  await program({ CASK_URL: url, ...env }).parseAsync(line.split(" "), { from: "user" });
  if (process.exitCode) lines.push(`exit ${process.exitCode}`);
  process.exitCode = undefined;
  return lines;
}
