# Runs .ci/run in a Debian container, for the other workflows.
name: Stage

on:
  workflow_call:
    inputs:
      arguments: {type: string, required: true}
      shard: {type: string, default: 1/1}
      privileged: {type: boolean, default: false}

permissions:
  contents: read

jobs:
  run:
    runs-on: ubuntu-latest
    timeout-minutes: 150
    container:
      image: golang:1.27-bookworm
      # Privileged tests create network namespaces, mount loop devices and boot systemd. They limit memory and CPU, which
      # cgroup v2 does not allow below the container's own group. Without privileges, .ci/run cannot mount its tmpfs.
      options: --init ${{ inputs.privileged && '--privileged --cgroupns=host --volume /dev:/dev' || '--tmpfs /tmp:exec' }}
    env:
      # A tag has no base, so all files count as changed.
      CI_BASE: ${{ github.ref_type == 'tag' && 'none' || github.event.pull_request.base.sha || github.event.before }}
      CI_SHARD: ${{ inputs.shard }}
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the compatibility checks build earlier releases
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - name: Install bzip2 and xz for the tool archives
        run: apt-get update -qq && apt-get install -qq -y bzip2 xz-utils
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - uses: actions/cache@v5
        with:
          path: |
            ~/.cache/go-build
            ~/.cache/snakes-ci
            /go/pkg/mod
          key: ${{ inputs.arguments }}-${{ hashFiles('**/go.sum', '.ci/tools.sh') }}
          restore-keys: ${{ inputs.arguments }}-
      - run: bash .ci/run ${{ inputs.arguments }}
