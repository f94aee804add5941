import { testCrashPoints } from "../../support/storage/crash-sample.ts";

testCrashPoints(12);
