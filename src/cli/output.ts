export function exitWhenOutputFails(): void {
  process.stdout.on("error", (error: NodeJS.ErrnoException) => {
    if (error.code === "EPIPE") process.exit(0); // the reader of a pipe may stop early, such as `head`
    process.stderr.write(`cask: cannot write the output: ${error.message}\n`);
    process.exit(1);
  });
}

/** The first process of a container gets only the signals that it handles. */
export function exitOnSignals(): void {
  process.on("SIGINT", () => process.exit(130)).on("SIGTERM", () => process.exit(143));
}
