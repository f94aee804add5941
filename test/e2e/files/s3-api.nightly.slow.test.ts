import { testRacingCreators, testReadsAfterWrites, useS3Cluster } from "../../support/s3/s3-cluster.ts";

useS3Cluster();
testReadsAfterWrites(100);
testRacingCreators(200);
