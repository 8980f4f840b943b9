#!/usr/bin/env bash
# Builds what a release has into a directory: release.sh DIR
#
# Archives with the programs for each system, packages, the container image, the Helm chart, the Python
# wheel, a bill of materials (CycloneDX) for each program, and checksums of them all.
set -euo pipefail
out=$(mkdir -p "$1" && cd "$1" && pwd)
cd "$(dirname "$0")/.."
go=${GO:-go} version=${VERSION:-$(scripts/version.sh)}
export SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct)}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
find "$out" -mindepth 1 -delete

for target in ${TARGETS:-linux/amd64 linux/arm64 darwin/amd64 darwin/arm64 windows/amd64}; do
	OS=${target%/*} ARCHES=${target#*/} scripts/programs.sh "$work/${target%/*}" "$version"
	name=mqadmin-$version-${target/\//-}
	mkdir "$work/$name"
	cp "$work/$target"/* LICENSE README.md CHANGELOG.md "$work/$name/"
	tar -C "$work" --sort=name --owner=0 --group=0 --numeric-owner --mtime="@$SOURCE_DATE_EPOCH" -cf - "$name" | gzip -n >"$out/$name.tar.gz"
done

CGO_ENABLED=0 "$go" run ./scripts/man -completion "$work/linux/completion" "$work/linux/man"
VERSION=$version PROGRAMS=$work/linux scripts/packages/build.sh "$out"
"$go" -C scripts/image run . -programs "$work/linux" -version "$version" -o "$out/mqadmin-$version.oci.tar"
scripts/deploy/package.sh "$out" "$version"
scripts/python.sh -m pip wheel --quiet --no-index --no-deps --no-build-isolation --wheel-dir "$out" ./api/python

for program in broker mqadmin; do
	"$go" tool -modfile=scripts/tools/sbom.mod cyclonedx-gomod bin -json -version "$version" -output "$out/$program-$version.cdx.json" "$work/linux/amd64/$program"
done

(cd "$out" && sha256sum -- * >"$work/SHA256SUMS" && mv "$work/SHA256SUMS" .)
