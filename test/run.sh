#!/bin/sh
# The steps of `npm test`. The first one that fails ends the run. Slow tests belong to `npm run test:slow`.
set -eu

# The build checks the types of the source. Tests with real processes start its output.
npm run --silent build
npm run --silent lint
tsc -p tsconfig.browser.json

slow='[.]slow[.]'

# The simulator makes many short-lived objects. With a large heap, V8 collects them less often.
# The workers of Jest already use all cores, so more threads for collecting only cost time.
heap='--min-semi-space-size=32 --max-semi-space-size=64 --initial-heap-size=512 --single-threaded-gc'

# Three workers keep two cores busy, because some tests wait for timers and disks.
node $heap node_modules/jest/bin/jest.js --maxWorkers=3 \
  --testPathIgnorePatterns=test/e2e --testPathIgnorePatterns="$slow"

# Real processes run afterwards, so that the other tests do not make them miss their timeouts.
jest --testPathIgnorePatterns="$slow" -- test/e2e
