#!/bin/sh
# The steps of `npm test`, or with an argument those of `npm run test:slow`, `test:blobs` or `test:watch`.
# The first one that fails ends the run.
# Clusters of real processes come last, so that the other tests do not make them miss their timeouts.
set -euf

slow='[.]slow[.]'

# The simulator makes many short-lived objects. With a large heap, V8 collects them less often.
# The workers of Jest already use all cores, so more threads for collecting only cost time.
heap='--min-semi-space-size=32 --max-semi-space-size=64 --initial-heap-size=512 --single-threaded-gc'

if [ "${1-}" = watch ]; then
  shift
  # Leaves out the tests that run the build instead of the source.
  exec jest --watch --testPathIgnorePatterns="test/e2e|test/compatibility|$slow" -- "$@"
fi

if [ "${1-}" = blobs ]; then
  exec node $heap node_modules/jest/bin/jest.js --testPathIgnorePatterns="$slow" \
    -- 'test/(core|storage|placement|peer|gossip|cluster|replica|blobs|repair)/'
fi

if [ "${1-}" = slow ]; then
  nightly='--testPathIgnorePatterns=[.]nightly[.]slow[.]'
  [ "${LONG_RUN-}" != 1 ] || nightly=''
  # Some of these wait for timers or disks, so three files share two cores.
  node $heap node_modules/jest/bin/jest.js --maxWorkers=3 $nightly --testPathIgnorePatterns=test/e2e -- "$slow"
  # Their clients keep a fixed rate and accept no timeout, so nothing else may take the cores from their nodes.
  paced='test/e2e/(node/rolling-restart|placement/placement)[.]nightly[.]'
  [ "${LONG_RUN-}" != 1 ] || jest --runInBand -- "$paced"
  # Many of these wait for timers of real nodes.
  exec jest --maxWorkers=3 --testSequencer=./test/support/spread-busy-files.ts $nightly \
    --testPathIgnorePatterns="$paced" -- "test/e2e/.*$slow"
fi

# Tests with real processes start the output of the build. CI has made it already, and has checked all types.
if [ "${SKIP_BUILD-}" != 1 ]; then
  sh deploy/build.sh
  tsc -p tsconfig.build.json --noEmit
fi
npm run --silent lint
tsc -p tsconfig.browser.json

# Three workers keep two cores busy, because some tests wait for timers and disks.
node $heap node_modules/jest/bin/jest.js --maxWorkers=3 \
  --testPathIgnorePatterns=test/e2e --testPathIgnorePatterns="$slow"
jest --testPathIgnorePatterns="$slow" -- test/e2e
