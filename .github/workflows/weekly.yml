# Runs every check with fresh seeds. See .ci/README.md.
name: Weekly

on:
  schedule:
    - cron: "17 3 * * 1"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  stage:
    strategy:
      fail-fast: false
      matrix:
        stage: [lint, unit, e2e, api, platforms, race, fuzz, simulate, vuln]
    uses: ./.github/workflows/stage.yml
    with:
      arguments: all ${{ matrix.stage }}
      privileged: ${{ matrix.stage == 'e2e' || matrix.stage == 'race' }}

  # In one job, the system tier would take several hours.
  system:
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4, 5, 6, 7, 8]
    uses: ./.github/workflows/stage.yml
    with:
      arguments: all system
      shard: ${{ matrix.shard }}/8
      privileged: true
