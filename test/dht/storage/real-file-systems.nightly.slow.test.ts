import { describeIfPossible, folders, testFullDatabase } from "../../support/storage/real-volumes.ts";

afterAll(() => folders.removeAll());

describeIfPossible("the metadata database", () => {
  testFullDatabase("btrfs");
});
