import { testFaultyListings, useCask } from "../../support/import/faulty-listings.ts";

useCask();

testFaultyListings([1]);
