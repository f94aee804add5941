import { hasSwallowedEndpoint, mistakeIn } from "../../../config/backup-target.ts";
import { CaskError } from "../../../core/errors.ts";
import { listSnapshots } from "../snapshot.ts";
import type { Target } from "./target.ts";

/** Rejects with BAD_REQUEST rather than let a new backup begin in a target whose `text` looks mistyped. */
export async function assertIntended(target: Target, text: string): Promise<void> {
  const mistake = mistakeIn(text);
  if (mistake === null) return;
  if (!hasSwallowedEndpoint(text) && (await listSnapshots(target)).length > 0) return;
  throw new CaskError("BAD_REQUEST", `${text}: ${mistake}`);
}
