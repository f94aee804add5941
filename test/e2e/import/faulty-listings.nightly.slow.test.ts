import { testFaultyListings, useCask } from "../../support/import/faulty-listings.ts";

jest.setTimeout(120_000);

useCask();
testFaultyListings([2, 3, 4, 5]);
