import { folders, testPredictions } from "../../support/processes/config-predictions.ts";

afterAll(() => folders.removeAll());

testPredictions(["node", "server FOLDER/drive{1...2}", "start FOLDER/drive1", "server FOLDER/drive1"], { numRuns: 40 });
