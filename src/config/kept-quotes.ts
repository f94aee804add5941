/**
 * `docker run --env-file` keeps the quotes around a value. A folder would then be a relative path in the container, and
 * its data would be lost with that.
 */
import { SETTINGS } from "./settings.ts";
import type { Setting } from "./validators.ts";

type Variables = Readonly<Record<string, string | undefined>>;

const KEPT = 'has quotes around its value, which "docker run --env-file" keeps';

export function isInQuotes(value = ""): boolean {
  return /^(["']).*\1$/s.test(value.trim());
}

export function quotesProblem(name: string): string {
  return `${name} ${KEPT}: remove them. If cask has stored data under a name with these quotes, move it first`;
}

/** In CASK_BACKUP, quotes may rightly enclose a target with spaces. */
function namesInQuotes(env: Variables, areSecrets: boolean): string[] {
  return Object.entries<Setting>(SETTINGS)
    .filter(([name, { secret = false }]) => secret === areSecrets && name !== "CASK_BACKUP" && isInQuotes(env[name]))
    .map(([name]) => name);
}

export function quotedSettings(env: Variables): string[] {
  return namesInQuotes(env, false).map(quotesProblem);
}

/** A secret may have any character, and data may be encrypted with it already, so it only causes a warning. */
export function quotedSecrets(env: Variables): string[] {
  const advice = "They are part of the secret, so other programs and a restore need them too";
  return namesInQuotes(env, true).map((name) => `${name} ${KEPT}. ${advice}`);
}
