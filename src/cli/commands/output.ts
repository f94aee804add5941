import { hasCode, MultilineError } from "../../core/errors.ts";
import { printable, printableJson } from "../../core/printable.ts";

/** One line, or several. A line feed within a line is a control character like any other. */
export type Lines = string | readonly string[];

type Output = NodeJS.WritableStream & { readonly isTTY?: boolean };

/**
 * Prints all text of the CLI. A terminal gets no control characters, and a pipe gets the text as it is, because scripts
 * need the exact object keys. Returns false if the stream has no room for more.
 */
export function printLines(output: Output, lines: Lines): boolean {
  const shown = [lines].flat().map((line) => (output.isTTY ? printable(line) : line));
  return output.write(`${shown.join("\n")}\n`);
}

/** Like `printLines`, for one line of JSON. Its value is the same on a terminal. */
export function printJson(output: Output, value: object): boolean {
  const json = JSON.stringify(value);
  return output.write(`${output.isTTY ? printableJson(json) : json}\n`);
}

/** Splits the text that reports an error, if the line feeds in that error are cask's own. */
export function linesOfError(error: unknown, text: string): Lines {
  return error instanceof MultilineError || hasCode(error, "BAD_CONFIG") ? text.split("\n") : text;
}

export function exitWhenOutputFails(): void {
  process.stdout.on("error", (error: NodeJS.ErrnoException) => {
    if (error.code === "EPIPE") process.exit(0); // the reader of a pipe may stop early, such as `head`
    printLines(process.stderr, `cask: cannot write the output: ${error.message}`);
    process.exit(1);
  });
}

/** The first process of a container gets only the signals that it handles. */
export function exitOnSignals(): void {
  process.on("SIGINT", () => process.exit(130)).on("SIGTERM", () => process.exit(143));
}
