#!/usr/bin/env bash
# Checks that the simulation notices a broker that is broken on purpose: sabotage.sh [NAME...]
# Each patch is compiled in with -overlay, so the source tree does not change. Its line "Expect:" names the findings that count,
# and its line "Workload:" the test, if that is not TestPairWorkload. Seeds run in small batches, until one catches the patch.
# If that test is scripted, a line "Failure:" replaces "Expect:", and matches its error message.
# A line "Package:" names another package than the simulation. Its test has the flag -seeds, and stops at the first failure.
# The histories of failed seeds are kept if HISTORY names a directory.
set -euo pipefail
cd "$(dirname "$0")/.."
go=${GO:-go} patches=internal/test/simulation/testdata/sabotage seeds=200 batch=2 status=0
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

if [ $# = 0 ]; then
	for file in "$patches"/*.patch; do set -- "$@" "$(basename "$file" .patch)"; done
fi
for name; do
	file=$patches/$name.patch
	rm -rf "$work/source"
	while read -r source; do
		mkdir -p "$work/source/${source%/*}" && cp "$source" "$work/source/$source"
	done < <(sed -n 's|^+++ b/||p' "$file")
	patch -s -p1 -d "$work/source" <"$file" || { echo "sabotage: $file no longer applies; update it" >&2 && exit 2; }
	$go run ./scripts/replay -go "$go" -patched "$work/source" -o "$work"
	package=$(sed -n 's/^Package: //p' "$file") workload=$(sed -n 's/^Workload: //p' "$file")
	$go test -c -vet=off -ldflags=-s -overlay "$work/overlay.json" -o "$work/patched.test" "${package:-./internal/test/simulation}"
	expected="seed [0-9]+: (.*, )?($(sed -n 's/^Expect: //p' "$file")) ×.*" verdict=
	failure=$(sed -n 's/^Failure: //p' "$file")
	expected=${failure:-$expected}
	if [ -n "$package" ]; then
		"$work/patched.test" -test.run "^$workload\$" -seeds $((5 * seeds)) >"$work/log" 2>&1 || true
		verdict=$(grep -Eo -m1 "$expected" "$work/log") || true
	fi
	for ((first = 1; ${#package} == 0 && first <= seeds && ${#verdict} == 0; first += batch)); do
		"$work/patched.test" -test.run "^${workload:-TestPairWorkload}\$" -first-seed $first -seeds $batch -basic-seeds $batch -pair-seeds $batch -restart-seeds $batch -clock-seeds $batch \
			-product-seeds $batch -overlap-seeds $batch -strict-seeds $batch -history "${HISTORY:-$work}/$name" >"$work/log" 2>&1 || true
		verdict=$(grep -Eo -m1 "$expected" "$work/log") || true
	done
	if [ -n "$verdict" ]; then
		echo "sabotage: $name was caught by $verdict"
	else
		tail -n 20 "$work/log" >&2
		echo "sabotage: $name was not caught" >&2
		status=1
	fi
done
exit $status
