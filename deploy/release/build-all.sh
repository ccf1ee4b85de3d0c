#!/usr/bin/env bash
# Builds everything that a release publishes into dist/TAG. See deploy/release/README.md.
#
#   deploy/release/build-all.sh TAG           needs Go, buildah and Helm
#   deploy/release/build-all.sh TAG --check   only checks that the tag matches the version
set -euo pipefail
cd "$(dirname "$0")/../.."

if [[ $# -lt 1 || $# -gt 2 || ${2:---check} != --check ]]; then
  echo "usage: $0 TAG [--check]" >&2
  exit 2
fi
tag=$1
project=${GITHUB_REPOSITORY:-protocol7/snakes}
repository=https://github.com/$project
version=$(sed -n '/^## /{s/^## \([^[:space:]]*\).*/\1/p;q}' CHANGELOG.md)
source_version=$(sed -n 's/^const sourceVersion = "\(.*\)".*/\1/p' node/version.go)
if [[ $tag != "v$version" || $tag != "v$source_version" ]]; then
  echo "the tag $tag does not match the version: CHANGELOG.md has $version, and node/version.go has $source_version" >&2
  exit 1
fi
[[ $# -eq 1 ]] || exit 0
type -P go buildah helm >/dev/null || { echo "install Go, buildah and Helm first" >&2; exit 1; }

out=dist/$tag
work=$(mktemp -d)
# The images get their own storage, so that the user's images stay untouched.
buildah=(buildah --storage-driver vfs --root "$work/storage" --runroot "$work/run")
trap '"${buildah[@]}" rmi --all --force >/dev/null; rm -rf "$work"' EXIT
rm -rf "$out"

go run ./deploy/release -o "$out/files"
mkdir -p "$work/context/dist" "$work/context/deploy"
cp "$out"/files/{snakes-*-linux-*,LICENSES.txt} "$work/context/dist"
cp -r deploy/container "$work/context/deploy"
for arch in amd64 arm64; do
  go run ./deploy/debian -arch "$arch" -o "$out/files"
  # The OCI format has no health checks. The label links the image to its repository.
  "${buildah[@]}" build --quiet --format docker --isolation chroot --platform "linux/$arch" --manifest snakes \
    --label "org.opencontainers.image.source=$repository" -f "$work/context/deploy/container/Dockerfile" "$work/context"
done
"${buildah[@]}" manifest push --quiet --all --format v2s2 snakes "dir:$out/image"

# In a checkout, the chart uses an image that the user has built.
cp -r deploy/helm/snakes "$work/chart"
cp LICENSE "$work/chart"
sed -i "s|^  repository: snakes$|  repository: ghcr.io/${project,,}|" "$work/chart/values.yaml"
helm package "$work/chart" --version "$version" --app-version "$version" --destination "$out/files"
(cd "$out/files" && sha256sum LICENSES.txt snakes* >SHA256SUMS)

# The page of a release needs absolute links.
awk '/^## /{ sections++; next } sections == 1' CHANGELOG.md |
  sed -E "s,\]\(([^):]+)\),]($repository/blob/$tag/\1),g" >"$out/notes.txt"
echo "built $out"
