import { testRotationAndGrowth } from "../../support/machines/installation/rotation-and-growth.ts";

testRotationAndGrowth("unset");
