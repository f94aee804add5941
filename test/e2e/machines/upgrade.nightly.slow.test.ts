import { folders, testUpgrade } from "../../support/machines/upgrade-test.ts";

afterAll(() => folders.removeAll());

const OLDER_RELEASES = ["0.9.0", "0.8.0", "0.7.0", "0.6.0", "0.5.0"] as const;

for (const release of OLDER_RELEASES) testUpgrade(release, { isRolling: false });
