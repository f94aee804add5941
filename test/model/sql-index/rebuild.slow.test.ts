import { testRebuildInPostgres, testRebuildInSqlite, useIndexedNodes } from "../../support/processes/index-rebuild.ts";

useIndexedNodes();

testRebuildInSqlite([1], 3);

testRebuildInPostgres([2], 3);
