import { ByteBudget } from "../../src/core/memory/byte-budget.ts";
import { simDiskConformance } from "../support/sim/disk-conformance.ts";

simDiskConformance("disk, simulated, without memory for staged writes", new ByteBudget(0));
