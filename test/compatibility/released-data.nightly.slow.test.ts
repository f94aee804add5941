import { testContinuedBackup, useReleasedData } from "../support/compatibility/released-fixtures.ts";

useReleasedData();
testContinuedBackup("plain");
