/** `npm run types` checks this file: a bucket setting that lacks any part must not compile. */
import * as v from "valibot";
import type { BucketSettings } from "../../../src/model/buckets/settings.ts";
import { optional } from "../../../src/model/buckets/settings-table.ts";

const record = "bucket-website/";
const schema = v.string();
const storedShape = v.string();
const ifCorrupt = undefined;
const ifNotInBackup = "keep";

optional({ record, schema, storedShape, ifCorrupt, ifNotInBackup });
// @ts-expect-error: record is missing
optional({ schema, storedShape, ifCorrupt, ifNotInBackup });
// @ts-expect-error: schema is missing
optional({ record, storedShape, ifCorrupt, ifNotInBackup });
// @ts-expect-error: storedShape is missing
optional({ record, schema, ifCorrupt, ifNotInBackup });
// @ts-expect-error: ifCorrupt is missing
optional({ record, schema, storedShape, ifNotInBackup });
// @ts-expect-error: ifNotInBackup is missing
optional({ record, schema, storedShape, ifCorrupt });
// @ts-expect-error: the substitute is no valid value
optional({ record, schema, storedShape, ifCorrupt: 1, ifNotInBackup });

// @ts-expect-error: the table does not declare this setting
export const undeclared: Partial<BucketSettings> = { website: "index.html" };
