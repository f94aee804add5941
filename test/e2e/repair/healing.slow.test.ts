import { healsDamage } from "../../conformance/healing.ts";
import { made, useClusterWithFiles } from "../../support/storage/healing-files.ts";

useClusterWithFiles();

healsDamage(made);
