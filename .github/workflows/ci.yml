# Runs the stages of .ci/run. See "Continuous integration" in CONTRIBUTING.md.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 3 * * 1"
  workflow_dispatch:
  workflow_call: # by release.yml

permissions:
  contents: read

# Only the runs of one pull request replace each other. A push checks just its own commits, so it needs a group of its
# own: GitHub cancels the waiting run of a group when another one arrives, even without cancel-in-progress.
concurrency:
  group: ${{ github.event_name == 'pull_request' && github.ref || github.run_id }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

env:
  # Scheduled and manual runs select every check and use a fresh seed.
  FULL: ${{ github.event_name == 'schedule' || github.event_name == 'workflow_dispatch' }}
  # A tag has no base, so it runs every regular check.
  CI_BASE: ${{ github.ref_type == 'tag' && 'none' || github.event.pull_request.base.sha || github.event.before }}

jobs:
  stage:
    name: ${{ matrix.stage }}
    runs-on: ubuntu-latest
    timeout-minutes: 150
    container:
      image: golang:1.26-bookworm
      # The tests create network namespaces, mount loop devices and boot systemd.
      options: --privileged --init --volume /dev:/dev
    strategy:
      fail-fast: false
      matrix:
        stage: [lint, unit, e2e, api, system, race, platforms]
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the compatibility checks build earlier releases
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - name: Install bzip2 and xz for the tool archives
        run: apt-get update -qq && apt-get install -qq -y bzip2 xz-utils
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - uses: actions/cache@v4
        with:
          path: |
            ~/.cache/go-build
            ~/.cache/snakes-ci
            /go/pkg/mod
          key: ${{ matrix.stage }}-${{ hashFiles('**/go.sum', '.ci/tools.sh') }}
          restore-keys: ${{ matrix.stage }}-
      - if: env.FULL != 'true'
        run: bash .ci/run ${{ matrix.stage }}
      - if: env.FULL == 'true'
        run: bash .ci/run all ${{ matrix.stage }}

  macos:
    name: unit (macOS)
    runs-on: macos-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: stable
      - run: go test ./...

  scheduled:
    name: ${{ matrix.stage }}
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-latest
    timeout-minutes: 30
    container: golang:1.26-bookworm
    strategy:
      fail-fast: false
      matrix:
        stage: [newest, fuzz, vuln]
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: bash .ci/run all ${{ matrix.stage }}
