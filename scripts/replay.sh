#!/usr/bin/env bash
# Runs one simulation again, or shrinks its plan: replay.sh {replay|shrink}
# internal/test/simulation/DESIGN.md explains the variables SEED, SCHEDULE, WORKLOAD, WITHOUT, TEST, TRACE and FLAGS.
set -euo pipefail
cd "$(dirname "$0")/.."
go=${GO:-go} test=${TEST:-TestSeed}
[ -n "${SEED:-}${TEST:-}" ] || { echo "name a seed or a test, as in: make $1 SEED=1" >&2 && exit 2; }
file=$(grep -l "^func ${test%%/*}(" internal/test/{simulation,bridgesim,replay}/*_test.go | sed -n 1p) ||
	{ echo "no simulation has the test ${test%%/*}" >&2 && exit 2; }
package=${file%/*}
program=$PWD/bin/replay/${package##*/}.test

if [ "$1" = shrink ]; then flags=(-test.v -test.run '^TestShrinkSeed$'); else flags=(-replay "$test"); fi
[ -z "${SEED:-}" ] || flags+=(-seed "$SEED" -workload "${WORKLOAD:-random}" -without "${WITHOUT:-}")
[ -z "${SCHEDULE:-}" ] || flags+=(-schedule "$SCHEDULE")
[ -z "${TRACE:-}" ] || flags+=(-trace-file "$(cd "$(dirname "$TRACE")" && pwd)/${TRACE##*/}")

$go run ./scripts/replay -go "$go"
$go test -c -vet=off -ldflags=-w -overlay bin/replay/overlay.json -o "$program" "./$package"
cd "$package"
# shellcheck disable=SC2086 # a list of words
exec "$program" "${flags[@]}" ${FLAGS:-}
