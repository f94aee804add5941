import { folders, machineWith, NODE_20, reason } from "../../support/processes/fresh-machine-setup.ts";

jest.setTimeout(600_000);
afterEach(() => folders.removeAll());

(reason ? describe.skip : describe)("on a fresh machine", () => {
  test("with Node.js 20 and npm 10, npm ci && npm start stores a file and serves it from another node", async () => {
    const machine = await machineWith(NODE_20);
    await machine.run("npm ci");
    await machine.expectStartToServe();
  });
});
