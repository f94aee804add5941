import { testRebuildInPostgres, testRebuildInSqlite, useIndexedNodes } from "../../support/processes/index-rebuild.ts";

useIndexedNodes();
testRebuildInSqlite([1, 3, 5, 7, 9], 10);
testRebuildInPostgres([2, 4, 6, 8, 10], 10);
