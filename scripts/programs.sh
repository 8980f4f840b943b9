#!/usr/bin/env bash
# Compiles both programs for Linux, or OS, into DIR/amd64 and DIR/arm64, or for ARCHES: programs.sh DIR VERSION
set -euo pipefail
out=$(mkdir -p "$1" && cd "$1" && pwd)
cd "$(dirname "$0")/.."
for arch in ${ARCHES:-amd64 arm64}; do
	mkdir -p "$out/$arch"
	module=github.com/mqadmin/mqadmin
	GOOS=${OS:-linux} GOARCH=$arch CGO_ENABLED=0 "${GO:-go}" build -trimpath -tags grpcnotrace -gcflags=all=-dwarf=false -ldflags "-s -w -X $module/internal/base/version.Version=$2" \
		-o "$out/$arch/" ./cmd/broker ./cmd/mqadmin
done
