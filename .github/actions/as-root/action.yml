name: as-root
description: Runs a script of .ci/ as root, which the tests of power cuts, full disks and partitions need.
inputs:
  command:
    description: The script and its arguments
    required: true
runs:
  using: composite
  steps:
    - uses: actions/setup-node@v7
      with: { node-version: 26 }
    - uses: actions/setup-go@v7
      with: { go-version: "1.27", cache: false }
    - uses: mamba-org/setup-micromamba@v3
    - shell: bash
      env:
        COMMAND: ${{ inputs.command }}
      # Git refuses a repository of another user, and sudo resets PATH.
      run: |
        sudo git config --system --add safe.directory '*'
        sudo env "PATH=$PATH" CI=true bash -c "$COMMAND"
