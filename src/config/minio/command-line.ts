import { parseArgs } from "node:util";
import { messageOf } from "../../core/errors.ts";
import { cannotStart } from "./variables.ts";

/** The flags that the help, the shell completion and the CLI reference show. */
export const SERVER_FLAGS: Readonly<Record<string, string>> = {
  "--address <[host]:port>": "the address of the S3 port (default :9000)",
  "--console-address <[host]:port>":
    "the address of the main port, with the console (default :9001; any free port if S3 is not at 9000)",
  "-S, --certs-dir <folder>": "the folder with public.crt and private.key (default ~/.minio/certs)",
  "-q, --quiet": "log only warnings and errors",
  "--new-cluster": "create a new cluster even if some machines do not respond",
  "--dry-run": "report what cask would copy from a MinIO volume, and exit",
};

const FLAG_LINES = Object.entries(SERVER_FLAGS).map(([flag, meaning]) => `  ${flag.padEnd(33)}${meaning}`);

export const USAGE = `Usage: cask server [options] DIR...
       cask server [options] http://HOST{1...4}/DIR{1...2}...

Starts a server with the command line and the variables of MinIO (see docs/server.md).
Name one folder on each drive, also as /disk{1...4}. For a cluster, name the drives of all
machines by URL, and run the same line on each (see docs/clusters.md).

${FLAG_LINES.join("\n")}

MINIO_ROOT_USER and MINIO_ROOT_PASSWORD are the admin key. CASK_… variables work too, and take precedence.
`;

const OPTIONS = {
  address: { type: "string" },
  "console-address": { type: "string" },
  "certs-dir": { type: "string", short: "S" },
  "config-dir": { type: "string", short: "C" },
  quiet: { type: "boolean", short: "q" },
  "new-cluster": { type: "boolean" },
  "dry-run": { type: "boolean" },
  // Outside a terminal the log is JSON anyway, so this changes only the line that `logBanner` writes beside it.
  json: { type: "boolean" },
  // The rest has no effect. The log never has secrets.
  anonymous: { type: "boolean" },
  compat: { type: "boolean" },
  "no-compat": { type: "boolean" },
} as const;

export type Flags = ReturnType<typeof readCommandLine>["values"];

/** `args`: the arguments after `server`. Throws BAD_CONFIG. */
export function readCommandLine(args: readonly string[]) {
  const normalized = args.map((word) => word.replace(/^-(?=[a-z]{2})/, "--")); // programs in Go also take `-address`
  try {
    return parseArgs({ args: normalized, options: OPTIONS, allowPositionals: true });
  } catch (error) {
    throw cannotStart(`${messageOf(error).split(". ")[0]}\n\n${USAGE}`);
  }
}

/** The arguments from which `readCommandLine` reads these flags again. */
export function flagArgs(flags: Flags): string[] {
  return Object.entries(flags).map(([name, value]) => (value === true ? `--${name}` : `--${name}=${value}`));
}

export interface Address {
  /** Undefined: all interfaces. */
  readonly host: string | undefined;
  readonly port: string;
}

export function readAddress(text: string, flag: string): Address {
  // Quotes stay in a word of a compose file's list.
  const [, host, port] = /^"?(\[.+\]|[^:"]*):(\d+)"?$/.exec(text.trim()) ?? [];
  if (port === undefined || Number(port) > 65_535)
    throw cannotStart(`${flag}: expected HOST:PORT or :PORT, not "${text}"`);
  return { host: host?.replace(/^\[|\]$/g, "") || undefined, port };
}
