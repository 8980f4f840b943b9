#!/usr/bin/env bash
# Builds .deb and .rpm packages into a directory: build.sh DIR
#
# ARCHES and FORMATS choose some, VERSION names another version than that of the checkout.
# With PROGRAMS, a directory that an earlier call has filled, nothing is compiled.
set -euo pipefail
out=$(mkdir -p "$1" && cd "$1" && pwd)
cd "$(dirname "$0")/../.."
go=${GO:-go}
export VERSION=${VERSION:-$(scripts/version.sh)} BUILD=${PROGRAMS:-$out/programs}
export SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || date +%s)} # the packages' time

if [ -z "${PROGRAMS:-}" ]; then
	rm -rf "$BUILD"
	scripts/programs.sh "$BUILD" "$VERSION"
	CGO_ENABLED=0 "$go" run ./scripts/man -completion "$BUILD/completion" "$BUILD/man"
fi
nfpm() { "$go" tool -modfile=scripts/tools/nfpm.mod nfpm package --packager "$1" --config "scripts/packages/$2.yaml" --target "$out/"; }
for format in ${FORMATS:-deb rpm}; do
	for arch in ${ARCHES:-amd64 arm64}; do
		ARCH=$arch nfpm "$format" mqadmin
		ARCH=$arch nfpm "$format" mqadmin-tools
	done
	nfpm "$format" mqadmin-vernemq
done
