import { testKillsOnS3 } from "../../support/storage/s3-kills.ts";

// `S3_CRASH_SEEDS=500` runs longer.
testKillsOnS3(Number(process.env["S3_CRASH_SEEDS"] ?? 25));
