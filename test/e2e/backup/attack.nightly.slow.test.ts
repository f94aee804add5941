import { folders, testRecoveryFromAttack } from "../../support/backup/attack.ts";
import { Server } from "../../support/takeover/server.ts";

jest.setTimeout(180_000);
afterEach(() => Server.stopAll());
afterAll(() => folders.removeAll());

testRecoveryFromAttack("new drives");
