import { folders, testUpgrade } from "../../support/machines/upgrade-test.ts";

afterAll(() => folders.removeAll());

testUpgrade("0.11.0", { isRolling: true });
testUpgrade("0.10.0", { isRolling: false });
