import { idAt } from "../../../src/model/metadata/store/order.ts";
import { openTable } from "../../../src/model/metadata/store/table.ts";

/** A metadata table in memory, in which each write takes a millisecond. Objects have no data. */
export class WrittenTable {
  readonly table = openTable(":memory:", "own");

  put(name: string, bucket = "docs", details = {}): string {
    const row = this.newRow(bucket, name, details);
    this.table.publish(row.id, row);
    return row.id;
  }

  begin(name: string, bucket = "docs"): string {
    const row = this.newRow(bucket, name, {});
    this.table.begin(row);
    return row.id;
  }

  delete(name: string, bucket = "docs"): void {
    this.table.putDeleteMarker(bucket, name, this.newId());
  }

  enableVersioning(bucket = "docs"): void {
    this.put(`bucket-versioning/${bucket}`, "", { metadata: { settings: '{"versioning":"Enabled"}' } });
  }

  private newRow(bucket: string, name: string, more: object) {
    const id = this.newId();
    const details = JSON.stringify({ parts: [], sha1: "", modifiedMs: this.table.nowMs, ...more });
    return { id, bucket, name, expiresMs: null, sizeBytes: 1, details };
  }

  private newId(): string {
    return idAt(++this.table.nowMs).padEnd(32, "0");
  }
}
