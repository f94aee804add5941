# shellcheck shell=bash
# What .ci/run and .ci/nightly share: a folder for the tools of .ci/install-tools, and timed stages.
# Its arguments are options for .ci/install-tools.

tool_options=("$@")
# Later runs reuse the folder, until a pinned version or the Python that its environment links to changes.
tools_id=$({ cat .ci/install-tools; python3 -VV; echo "$@"; } | sha256sum | cut -c1-16)
cache=${XDG_CACHE_HOME:-$HOME/.cache}/cask-ci
tools=$cache/$tools_id
export PATH="$tools/python/bin:$tools/conda/bin:$tools/go:$PATH"
export ALLOWED_SKIPS=.ci/allowed-skips
# "npm ci" builds, so the tests and the campaigns need not.
export SKIP_BUILD=1
# Go compiles faster without optimizations and debug information. With the same flags, the programs that tests build
# reuse the standard library that .ci/install-tools has compiled.
own_go_flags=$(go env GOFLAGS 2>/dev/null || true)
export GOFLAGS="$own_go_flags '-gcflags=all=-N -l -dwarf=false' '-ldflags=-s -w'"

summary=""
progress=""
stage_count=0
trap 'printf "\n%s%5d s  in all\n" "$summary" "$SECONDS"' EXIT

# stage NAME COMMAND...: returns the status of the command, so a failure ends the run unless the caller handles it.
stage() {
  local name=$1
  local started=$SECONDS
  local status=0
  local line
  shift
  if [ -n "$progress" ]; then
    stage_count=$((stage_count + 1))
    line=$(sed -n "$((stage_count + 1))p" "$progress")
    if [ -n "$line" ]; then
      summary+="$line (passed in an earlier run)"$'\n'
      return
    fi
  fi
  printf '\n=== %s\n' "$name"
  "$@" 9>&- || status=$? # a process that a stage leaves behind must not keep the lock of keep_progress
  [ "$status" = 0 ] || name="$name: FAILED"
  line=$(printf '%5d s  %s' $((SECONDS - started)) "$name")
  summary+=$line$'\n'
  [ "$status" = 0 ] || return "$status"
  [ -z "$progress" ] || echo "$line" >>"$progress"
}

# keep_progress ARGUMENTS...: records a line for each later stage that passes, and skips the stages that an unfinished run has
# recorded. That run must have had the same arguments and the same files, because a stage shows nothing about other code.
# The first line is the day on which the run began.
keep_progress() {
  local id
  id=$({
    echo "$@"
    git rev-parse HEAD
    git diff --binary HEAD
    git ls-files -z --others --exclude-standard | while IFS= read -r -d '' file; do
      [ ! -f "$file" ] || sha256sum -- "$file"
    done
  } | sha256sum | cut -c1-16)
  progress=$cache/progress-$id
  # Stages are known by their line. A second run would add its own, which would then stand for stages that have not passed.
  exec 9>>"$progress"
  flock --nonblock 9 || { echo "Another run uses $progress. Wait for its end, or stop it." >&2 && exit 1; }
  [ -s "$progress" ] || echo $(($(date +%s) / 86400)) >"$progress"
  # shellcheck disable=SC2034 # .ci/nightly reads it
  begun_day=$(head -n 1 "$progress")
  echo "To start again from the first stage, delete $progress"
}

install_tools() {
  stage "install tools" .ci/install-tools "$tools" "${tool_options[@]}"
}

# campaign NAME OPTIONS...: a stage that runs a campaign.
campaign() {
  local name=$1
  shift
  NODE_PATH="$tools/js/node_modules" stage "campaign $name" \
    timeout "${campaign_timeout:-5m}" npm run --silent campaign "$name" -- "$@"
}
