import { nearestName } from "./nearest-name.ts";
import { VARIABLES } from "./setting-files.ts";

/** Names that belong to other programs, and that a node may find in its environment. */
const OF_OTHER_PROGRAMS = [
  "CASK_URL", // the CLI
  "CASK_TOKEN",
  "CASK_PUBLISH", // docker-compose.yml
  "CASK_COMPOSE_SETTINGS",
  "CASK_COMMIT", // the build
  "CASK_DROPBOX_ACCESS_KEY", // a backend of Go Cask, whose files of settings a node reads unchanged
  "CASK_DROPBOX_SECRET_KEY",
  "CASK_DROPBOX_TOKEN",
];

/** Kubernetes sets these for each service whose name is `cask` or begins with `cask-`. */
const OF_SERVICE = /_(SERVICE_(HOST|PORT(_\w+)?)|PORT_\d+_(TCP|UDP|SCTP)(_(PROTO|PORT|ADDR))?)$/;
const SERVICE_ADDRESS = /^(tcp|udp|sctp):\/\//;

/** Yields a problem for each variable that seems meant for a node, but is no setting. It may ask for protection. */
export function* unknownNames(env: Readonly<Record<string, string | undefined>>): Iterable<string> {
  for (const [name, value] of Object.entries(env)) {
    if (!value?.trim() || VARIABLES.includes(name) || isOfOtherProgram(name, value)) continue;
    const areAccessKeys = /ACCESS_KEYS$/i.test(name) && /:.*:(read|write|admin)\b/i.test(value);
    if (areAccessKeys && !env["CASK_ACCESS_KEYS"]?.trim()) yield problemWith(name, "CASK_ACCESS_KEYS");
    else if (/^cask/i.test(name)) {
      const nearest = nearestName(name.toUpperCase(), VARIABLES);
      // A name such as CASKET_PORT is another program's, but CASKADMIN_KEY is not.
      if (/^cask[_.-]/i.test(name) || /KEY|PASSWORD/.test(nearest ?? "")) yield problemWith(name, nearest);
    }
  }
}

function isOfOtherProgram(name: string, value: string): boolean {
  if (OF_OTHER_PROGRAMS.includes(name) || OF_SERVICE.test(name)) return true;
  return name.endsWith("_PORT") && SERVICE_ADDRESS.test(value);
}

function problemWith(name: string, meant: string | undefined): string {
  const advice = meant ? `write ${meant}, or remove it` : "remove it, or look its name up in docs/settings.md";
  return `${name}: is not a setting of cask; ${advice}`;
}
