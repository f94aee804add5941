import { tmpdir } from "node:os";
import { FreshMachine, type MachineOptions, whyNoFreshMachine } from "./fresh-machine.ts";
import { TemporaryFolders } from "./temporary-folder.ts";

export const NODE_20 = { node: "20.20.2", npm: "10.8.2" };

export const folders = new TemporaryFolders(tmpdir());

export async function machineWith(options: MachineOptions): Promise<FreshMachine> {
  return new FreshMachine(await folders.make(), options);
}

export const reason = whyNoFreshMachine();
if (reason) console.warn(`skipped the tests on a fresh machine: ${reason}`);
