#!/usr/bin/env bash
# Runs tests in some modules, and ends with their result: test.sh {short|slow|AREA} MODULE...
#   short  the product's packages, the main job, the manual and the rules of the checker, with -short
#   slow   the tests that -short skips there, those whose names begin with TestSystem, and the other folders of internal/test and scripts
#   AREA   the slow tests that areas.txt assigns to that name
set -euo pipefail
cd "$(dirname "$0")/.."
go=${GO:-go} kind=$1
shift
kinds="short slow $(awk '/^[a-z]/ && !seen[$1]++ { print $1 }' scripts/areas.txt | xargs)"
[[ " $kinds " == *" $kind "* ]] || { echo "unknown kind $kind; the kinds are: $kinds" >&2 && exit 2; }
export RAPID_SEED=${RAPID_SEED:-1} # the property tests try the same cases in every run
system='TestSystem[A-Z].*'
# These tests measure the memory of a broker's process, which grows when its garbage collector has to wait for a processor.
measures_memory='TestMemoryBudget|TestBacklogsKeepToTheBudget|TestGrowth|TestFloods'

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
results=bin/test/$kind.json
gotestsum=$($go tool -n -modfile=scripts/tools/test.mod gotestsum)

# The compiler takes less time if it collects less garbage. The tests must not inherit this setting.
compile() { GOGC=400 "$go" "$@"; }

# All packages share one build of the programs.
export MQADMIN_CLUSTERTEST_BIN=$PWD/bin/test
compile build -buildvcs=false -ldflags=-w -tags grpcnotrace,testdisk -o bin/test/ ./cmd/broker ./cmd/mqadmin ./scripts/testreport

# make lint runs go vet, and the linker is faster without symbols and debugging information.
flags="-json -vet=off -ldflags=-s -timeout 60m ${TEST_FLAGS:-}"
cores=$(getconf _NPROCESSORS_ONLN)

# These functions take the import path of a package.
is_short() { [[ ! $1 =~ /(internal/test|scripts)/ || $1 =~ /internal/test/(kit/.*|growth|mainjob|manual|simulation/check)$ ]]; }
is_replayed() { [[ $1 =~ /internal/test/(bridgesim|replay|simulation)$ ]]; }
is_virtual() { is_replayed "$1" || [[ $1 =~ /internal/(test/(advice|scale)|cluster/(failover/phase|reach|replica/protocol))$ ]]; }
is_in_process() { is_short "$1" || [[ $1 =~ /internal/test/(advice|conformance|hostile)$ ]]; } # its brokers, except in system tests

# Prints the module, import path and directory of each package with tests. Those with many test files come first, so that none of the
# slowest runs alone at the end.
list_packages() {
	for module; do
		$go -C "$module" list -f "{{len .TestGoFiles}} {{len .XTestGoFiles}} $module {{.ImportPath}} {{.Dir}}" ./...
	done | awk '$1 + $2 > 0 { $2 += $1; $1 = ""; print }' | sort -rn | cut -d ' ' -f 3-
}

# list_slow_tests IMPORT_PATH DIRECTORY prints the slow tests of a package. A short package has already run all tests but those
# that ask for testing.Short, so a helper must not ask for them.
list_slow_tests() {
	awk -v isShort="$(is_short "$1" && echo 1)" -v systemName="^$system\$" '
		/^func / { name = $2; sub(/\(.*/, "", name); isTest = name ~ /^(Test|Fuzz|Example)/ && name != "TestMain" }
		/^func / && isTest && (name ~ systemName || !isShort) { print name }
		/testing\.Short\(\)|skipShort\(t\)/ && isShort && name !~ systemName && name != "skipShort" {
			if (!isTest) { print FILENAME ":" FNR ": call testing.Short or skipShort in the test itself" >"/dev/stderr"; exit 2 }
			print name
		}' "$2"/*_test.go | sort -u
}

# Reads a line "MODULE IMPORT_PATH TEST" for each slow test, and prints those that belong to $kind. It fails if a line of areas.txt
# matches no test, so that a test cannot leave its area by getting another name.
select_tests() {
	awk -v kind="$kind" '
		FILENAME == ARGV[1] { if (/^[a-z]/) { n++; line[n] = FNR; area[n] = $1; folder[n] = "^(" $2 ")$"; name[n] = "^(" $3 ")$" }; next }
		{
			package = $2; sub("^github.com/mqadmin/mqadmin/", "", package)
			test = $3; sub(/^Test/, "", test)
			isSelected = kind == "slow"; hasArea = 0
			for (i = 1; i <= n; i++) {
				if (package !~ folder[i] || test !~ name[i] || hasArea && area[i] != "faults") continue
				hasArea = isUsed[i] = 1
				if (area[i] == kind) isSelected = 1
			}
			if (isSelected) print
		}
		END { for (i = 1; i <= n; i++) if (!isUsed[i]) { print ARGV[1] ":" line[i] ": no slow test matches" >"/dev/stderr"; exit 2 } }
	' scripts/areas.txt -
}

# choose_lane IMPORT_PATH TEST
choose_lane() {
	if [[ $2 =~ ^($measures_memory)$ ]]; then
		lane=alone
	elif is_virtual "$1" && [[ $2 != *InRealTime ]]; then
		lane=virtual
	elif is_in_process "$1" && [[ ! $2 =~ ^$system ]]; then
		lane=in-process
	else
		lane=processes
	fi
}

# Writes a file for each lane, with a line "MODULE IMPORT_PATH PATTERN" for each package that has tests in it.
plan_tests() {
	local module package dir test lane
	while read -r module package dir; do
		list_slow_tests "$package" "$dir" | sed "s|^|$module $package |"
	done <"$work/packages" >"$work/slow"
	select_tests <"$work/slow" | while read -r module package test; do
		choose_lane "$package" "$test"
		echo "$lane $module $package $test"
	done | awk -v work="$work" '
		{ key = $1 " " $2 " " $3 }
		!(key in tests) { order[++n] = key }
		{ tests[key] = tests[key] "|" $4 }
		END { for (i = 1; i <= n; i++) { split(order[i], k, " "); print k[2], k[3], "^(" substr(tests[order[i]], 2) ")$" >>(work "/" k[1]) } }'
}

# run_lane LANE PACKAGES TESTS NICENESS runs that many packages of the plan at a time, and that many tests in each.
run_lane() {
	[ ! -s "$work/$1" ] || nice -n "$4" xargs -L 1 -P "$2" bash -c 'run_package "$@"' bash "$3" <"$work/$1"
}

# run_package TESTS MODULE IMPORT_PATH PATTERN prints its output in one piece, so that it does not mix with that of another package.
run_package() {
	local output overlay='' status=0
	output=$(mktemp "$work/output.XXXXXX")
	if is_replayed "$3"; then overlay=bin/replay/overlay.json; fi
	# shellcheck disable=SC2086 # a list of words
	compile -C "$2" test -exec 'env -u GOGC' $flags -overlay="$overlay" -parallel "$1" -run "$4" "$3" >"$output" || status=1
	until mkdir "$work/printing" 2>/dev/null; do sleep 0.1; done
	cat "$output"
	rmdir "$work/printing"
	return $status
}

run_short_tests() {
	local packages=() package
	while read -r _ package _; do
		if is_short "$package"; then packages+=("$package"); fi
	done <"$work/packages"
	# Many of these tests mostly wait, so more of them run at a time than there are processors.
	# shellcheck disable=SC2086 # a list of words
	compile test -exec 'env -u GOGC' $flags -p $((cores + 1)) -parallel 4 -short -skip "^$system" "${packages[@]}"
}

# A test in real time fails if it waits too long for a processor. Only two tests with real processes run at a time, and one whose brokers
# are in its own process. A test in virtual time does not notice such a wait, and gets the processor time that the others leave.
run_other_tests() {
	local status=0
	$go run ./scripts/replay -go "$go" || return
	export go flags work REPLAY_REQUIRED=1 # a test that needs the overlay fails if it is empty
	export -f compile run_package is_replayed
	# The pipes only start the lanes together. Tests in a background job would ignore Ctrl-C.
	{ run_lane virtual 2 "$cores" 19 >&3 | run_lane in-process 1 1 0 >&3 | run_lane processes 2 1 0; } 3>&1 || status=1
	run_lane alone 1 1 0 && return $status
}

run_tests() { if [ "$kind" = short ]; then run_short_tests; else run_other_tests; fi; }

list_packages "$@" >"$work/packages"
[ "$kind" = short ] || plan_tests
status=0
run_tests | "$gotestsum" --format pkgname --format-hide-empty-pkg --hide-summary skipped --jsonfile "$results" --raw-command -- cat || status=1
bin/test/testreport -status $status <"$results"
