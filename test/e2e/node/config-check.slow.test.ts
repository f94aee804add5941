import { folders, testPredictions } from "../../support/processes/config-predictions.ts";

afterAll(() => folders.removeAll());

testPredictions(["node", "server FOLDER/drive{1...2}"], { numRuns: 5, seed: 1 });
