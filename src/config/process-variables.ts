/** The only access to process.env. It is apart from config.ts, which would double the CPU time of `mc ready`. */
export function processVariables(): Record<string, string | undefined> {
  return process.env;
}
