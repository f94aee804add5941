import { describeIfPossible, folders, testFullDatabase } from "../../support/storage/real-volumes.ts";

jest.setTimeout(120_000);
afterAll(() => folders.removeAll());

describeIfPossible("the metadata database", () => {
  testFullDatabase("btrfs");
});
