# Publishes a pushed tag. See "Making a release" in CONTRIBUTING.md.
name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]

permissions:
  contents: read

jobs:
  version:
    runs-on: ubuntu-latest
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: deploy/release/build-all.sh "$GITHUB_REF_NAME" --check

  test:
    needs: version
    uses: ./.github/workflows/ci.yml

  build:
    needs: test
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.mod
          cache: false # a release must not depend on what other runs have stored
      - run: sudo apt-get update -qq && sudo apt-get install -qq -y buildah
      - run: deploy/release/build-all.sh "$GITHUB_REF_NAME"
      - uses: actions/upload-artifact@v6
        with:
          name: release
          path: dist/${{ github.ref_name }}
          if-no-files-found: error

  # Only this job can write, and it runs no code from the repository or its dependencies.
  publish:
    needs: build
    runs-on: ubuntu-latest
    timeout-minutes: 15
    permissions:
      contents: write
      packages: write
    steps:
      - uses: actions/download-artifact@v5
        with:
          name: release
      - run: sudo apt-get update -qq && sudo apt-get install -qq -y skopeo
      - name: Publish the image and the release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          skopeo login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
          skopeo copy --all dir:image "docker://ghcr.io/${GH_REPO,,}:${GITHUB_REF_NAME#v}"
          gh release create "$GITHUB_REF_NAME" files/* --verify-tag --title "$GITHUB_REF_NAME" --notes-file notes.txt
