import { RUN_NUMBER } from "../../../../dht/peer/clean-up-protocol.ts";
import { collection, json } from "../../../metadata/collection.ts";
import { createRecord, updateRecord } from "../../../metadata/update-record.ts";
import type { Uses } from "../../services.ts";

/** The number of the last clean-up. It only grows, because each edit is conditional. */
export const LAST_CLEAN_UP = collection("last-clean-up", { run: json<number>(RUN_NUMBER) });

/** Numbers the clean-ups of a cluster. By these numbers, a disk tells whether it has missed one. */
export class RunNumbers {
  /** The last clean-up that the disk knew when this process started. Infinity if that is unknown. */
  readonly atStart: number;
  private readonly services: Uses<"metastore" | "replicator">;

  constructor(services: Uses<"metastore" | "replicator">) {
    this.services = services;
    try {
      this.atStart = this.known() ?? Number.POSITIVE_INFINITY;
    } catch (_reportedAtTheNextUse) {
      // A node with a damaged database must start, so that its peers can replace that.
      this.atStart = Number.POSITIVE_INFINITY;
    }
  }

  /** Returns the last clean-up that is on this node's disk, or null if the record is damaged or not fetched yet. */
  known(): number | null {
    const record = this.services.metastore.records.get(LAST_CLEAN_UP);
    if (record.state === "unknown") return null;
    return record.state === "present" ? record.value.run : 0;
  }

  /** Takes the next number, and tells all members. */
  async next(): Promise<number> {
    const { services } = this;
    let taken = 1;
    const increase = ({ run }: { readonly run: number }) => {
      taken = run + 1;
      return { run: taken };
    };
    const store = async () => {
      const isFirst = await createRecord(services, LAST_CLEAN_UP, "", (batch) =>
        batch.put(LAST_CLEAN_UP, "", { run: 1 }),
      );
      if (!isFirst) await updateRecord(services, LAST_CLEAN_UP, "", increase);
    };
    await services.replicator.write({ needs: "current", store });
    await services.replicator.write({ needs: "nothing", quorum: 1 });
    return taken;
  }
}
