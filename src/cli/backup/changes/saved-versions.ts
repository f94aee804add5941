import { KeyTable } from "../../../dht/storage/key-table.ts";
import { partKeyOf } from "../content-hashes.ts";
import { hasData, type Line } from "../lines.ts";
import type { ListedObject } from "../listing.ts";

/**
 * Versions that a file in the target names. Pruning keeps their contents, so a round need not ask for them when it
 * lists them again. It remembers versions rather than contents, so that the target is asked about each new upload.
 */
export class SavedVersions {
  private readonly firstParts = new KeyTable();

  add(line: Line): void {
    if (hasData(line)) this.firstParts.insert(partKeyOf(line.id, line.file, 0));
  }

  has({ id, details }: ListedObject): boolean {
    return this.firstParts.has(partKeyOf(id, details, 0));
  }
}
