# Runs the long repetitions of the checks that test.yml tries briefly.
name: nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  campaigns:
    strategy:
      fail-fast: false
      matrix:
        group: [slow, simulator, mutants, storage, file-systems, machines, clients]
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    steps:
      - uses: actions/checkout@v7
        with: { fetch-depth: 0, persist-credentials: false }
      - uses: ./.github/actions/as-root
        with:
          command: .ci/nightly ${{ matrix.group }}
