import { testFaultyListings, useCask } from "../../support/import/faulty-listings.ts";

useCask();
testFaultyListings([2, 3, 4, 5]);
