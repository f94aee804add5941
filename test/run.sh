#!/bin/sh
# The steps of `npm test`, or with an argument those of `npm run test:slow`, `test:nightly`, `test:blobs` or `test:watch`.
# A step that fails does not end the run, so that one run shows all failures.
set -euf

if [ ! -x node_modules/.bin/jest ]; then
  echo "The tools of the tests are not installed. Run: npm ci --include=dev --include=optional --bin-links" >&2
  exit 1
fi
sh deploy/link-node.sh

slow='[.]slow[.]'
status=0

# failed CHECK: fails the run at its end, and tells .ci/run which of its checks repeats the step.
failed() {
  status=1
  [ -z "${CI_FAILURES-}" ] || echo "$1" >>"$CI_FAILURES"
}

# jest_step CHECK COMMAND...: Jest names its failed files itself. If it fails without naming any, the whole CHECK must be repeated.
jest_step() {
  check=$1
  shift
  known_bytes=$(wc -c <"${CI_FAILURES:-/dev/null}")
  "$@" && return
  status=1
  [ "$(wc -c <"${CI_FAILURES:-/dev/null}")" != "$known_bytes" ] || failed "$check"
}

# The simulator makes many short-lived objects. With a large heap, V8 collects them less often.
heap='--min-semi-space-size=32 --max-semi-space-size=64 --initial-heap-size=512 --heap-growing-percent=50'
# Otherwise, V8 would collect the whole heap after each 64 MiB of buffers.
heap="$heap --external-memory-accounted-in-global-limit"
# The workers of Jest already use all cores, so collecting in more threads or in small steps only costs time.
heap="$heap --single-threaded-gc --no-incremental-marking"
recycle=''

# With such a heap, each worker grows to 1.6 GiB or more. On a smaller machine they collect early, and Jest replaces those that have grown.
memory_bytes=$(node -p 'String(Math.min(os.totalmem(), process.constrainedMemory() || Infinity))')
memory_mib=$((memory_bytes / 1024 / 1024))
if [ "$memory_mib" -lt 7168 ]; then
  heap='--max-semi-space-size=8 --heap-growing-percent=30'
  recycle='--workerIdleMemoryLimit=250MB'
fi
# Three workers keep two cores busy, because some tests wait for timers and disks. But even a small one can reach 700 MiB,
# and Jest sees only its heap.
workers=3
[ "$memory_mib" -ge 3072 ] || workers=2
# Tests with clusters of real processes wait more, for the timers of their nodes.
e2e_workers=4
[ "$memory_mib" -ge 5120 ] || e2e_workers=3
if [ "$memory_mib" -lt 1536 ]; then
  echo "The tests need 2 GB of memory, and this machine has $memory_mib MiB. Add swap if they are killed." >&2
fi

if [ "${1-}" = watch ]; then
  shift
  # Leaves out the tests that run the build instead of the source.
  exec jest --watch --testPathIgnorePatterns="test/e2e|test/compatibility|$slow" -- "$@"
fi

if [ "${1-}" = blobs ]; then
  exec node $heap node_modules/jest/bin/jest.js $recycle --testPathIgnorePatterns="$slow" \
    -- 'test/(core|dht)/'
fi

# slow_tests PATTERN OPTIONS...: runs the slow files whose names match, first those without clusters of real processes.
slow_tests() {
  pattern=$1
  shift
  set -- --testSequencer=./test/support/longest-first.ts "$@"
  jest_step slow node $heap node_modules/jest/bin/jest.js $recycle --maxWorkers=$workers "$@" \
    --testPathIgnorePatterns=test/e2e -- "$pattern"
  # These workers keep a small heap, because they start many processes, and a fork takes longer with a large one.
  jest_step slow jest --maxWorkers=$e2e_workers "$@" -- "test/e2e/.*$pattern"
}

nightly='[.]nightly[.]slow[.]'

# A second argument such as 1/3 selects a shard.
if [ "${1-}" = slow ]; then
  slow_tests "$slow" --testPathIgnorePatterns="$nightly" --shard="${2:-1/1}"
  exit $status
fi

if [ "${1-}" = nightly ]; then
  # Their clients keep a fixed rate and accept no timeout, so nothing else may take the cores from their nodes.
  paced='test/e2e/(node/rolling-restart|placement/placement)[.]nightly[.]'
  slow_tests "$nightly" --testPathIgnorePatterns="$paced"
  jest --runInBand -- "$paced" || status=1
  exit $status
fi

# Tests with real processes start the output of the build. CI has made it already, and has checked all types.
if [ "${SKIP_BUILD-}" != 1 ]; then
  sh deploy/build.sh
  tsc -p tsconfig.build.json --noEmit || failed types
fi
npm run --silent lint || failed lint
tsc -p tsconfig.browser.json || failed types

jest_step test node $heap node_modules/jest/bin/jest.js $recycle --maxWorkers=$workers --testPathIgnorePatterns="$slow"
exit $status
