/** The program that `runLife` starts: it installs cask, and audits the installation after each procedure. */
import { audit } from "./audit.ts";
import { cloneForStaging, loseSite, returnFromSnapshot, takeSnapshot } from "./copies.ts";
import { addDrive, grow, rename, replaceDrive, retire, shrink } from "./hardware.ts";
import { Installation } from "./installation.ts";
import { startBackupProvider, startWebhook } from "./outside.ts";
import type { Step } from "./plan.ts";
import type { Assignment } from "./run-life.ts";
import {
  changeBackupPassword,
  changeClusterSecret,
  changeRootPassword,
  renewCertificates,
  replaceAccessKey,
  rotateMasterKey,
} from "./secrets.ts";
import { Site } from "./site.ts";
import { changeReplication, install, letWeeksPass, upgrade } from "./software.ts";

const PROCEDURES: Readonly<Record<Step, (installation: Installation) => Promise<void>>> = {
  upgrade,
  grow,
  "add-drive": addDrive,
  "replace-drive": replaceDrive,
  rename,
  "root-password": changeRootPassword,
  "cluster-secret": changeClusterSecret,
  "master-key": rotateMasterKey,
  "backup-password": changeBackupPassword,
  certificates: renewCertificates,
  "access-key": replaceAccessKey,
  replication: changeReplication,
  weeks: letWeeksPass,
  "take-snapshot": takeSnapshot,
  "return-from-snapshot": returnFromSnapshot,
  staging: cloneForStaging,
  retire,
  shrink,
  "lose-site": loseSite,
};

const assignment = JSON.parse(process.argv[2] as string) as Assignment;
const site = new Site(assignment);
await startBackupProvider(site);
const delivered = await startWebhook(site);
const installation = new Installation(site, assignment.life);
await install(installation);
void installation.application.run();
await audit(installation, delivered);
for (const step of assignment.life.steps) {
  const begunMs = performance.now();
  site.note(`=== ${step}`);
  await PROCEDURES[step](installation);
  await audit(installation, delivered);
  console.log(`  ${step}: ${Math.round((performance.now() - begunMs) / 1_000)} s`);
}
process.exit(0);
