import { folders, testMoves, testSwitches } from "../../support/import/seeded-moves.ts";
import { Server } from "../../support/takeover/server.ts";

jest.setTimeout(600_000);
afterEach(() => Server.stopAll());
afterAll(() => folders.removeAll());

testMoves([1], 3);

testSwitches([1], 3);
