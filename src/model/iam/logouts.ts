import * as v from "valibot";
import { KeyedMutex } from "../../core/async/keyed-mutex.ts";
import { collection, corruptRecord, json } from "../metadata/collection.ts";
import { NO_CHANGE } from "../metadata/replication/replicator.ts";
import type { RecordServices } from "../metadata/update-record.ts";

/** Logouts are counted per access key, so that one user can't evict those of others. */
const ENDED_MAX_COUNT = 100;

/** The key is `ACCESS_KEY/NODE`. Each node has its own record, so that two logouts can't overwrite each other. */
const LOGOUTS = collection("logouts/", { ids: json<string[]>(v.array(v.string())) });

/** The ids of the logins that were ended before their cookies expire. */
export class Logouts {
  private readonly services: RecordServices;
  private readonly uuid: string;
  private readonly mutex = new KeyedMutex();

  constructor(services: RecordServices, uuid: string) {
    this.services = services;
    this.uuid = uuid;
  }

  /** Throws DONT_KNOW. */
  has(name: string, id: string): boolean {
    return this.services.metastore.records.list(LOGOUTS, `${name}/`).some(([node, record]) => {
      if (record.state !== "present") throw corruptRecord(`${LOGOUTS.prefix}${name}/${node}`);
      return record.value.ids.includes(id);
    });
  }

  /** Needs no quorum, like a login. Resolves when the nodes that respond know of it. */
  async add(name: string, id: string): Promise<void> {
    const { metastore, replicator } = this.services;
    const key = `${name}/${this.uuid}`;
    await this.mutex.run(key, () => {
      const record = metastore.records.get(LOGOUTS, key);
      const former = record.state === "present" ? record.value.ids : [];
      const ids = [...new Set([...former, id])].slice(-ENDED_MAX_COUNT);
      return metastore.records.put(LOGOUTS, key, { ids });
    });
    await replicator.write({ ...NO_CHANGE, quorum: 1 });
  }
}
