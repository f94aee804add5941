import { testScrubOfRecords, useClusterWithSegments } from "../../support/storage/healing-segments.ts";

useClusterWithSegments();
testScrubOfRecords(1);
