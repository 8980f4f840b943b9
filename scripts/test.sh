#!/usr/bin/env bash
# Runs one kind of tests in some modules, and lists the 20 slowest: test.sh {short|long|system} MODULE...
#   short   the product's packages, the main job, the manual and the rules of the checker, with -short
#   long    the simulations, the other folders of internal/test and scripts, and each package that asks for testing.Short
#   system  the tests that need other programs or root; their names begin with TestSystem
set -euo pipefail
cd "$(dirname "$0")/.."
go=${GO:-go} kind=$1
shift
[[ $kind =~ ^(short|long|system)$ ]] || { echo "unknown kind $kind; the kinds are short, long and system" >&2 && exit 2; }
results=bin/test/$kind.json system='TestSystem[A-Z]'
export RAPID_SEED=${RAPID_SEED:-1} # the property tests try the same cases in every run
gotestsum=$($go tool -n -modfile=scripts/tools/test.mod gotestsum)

# All packages share one build of the programs.
export MQADMIN_CLUSTERTEST_BIN=$PWD/bin/test
$go build -buildvcs=false -ldflags=-w -tags grpcnotrace,testdisk -o bin/test/ ./cmd/broker ./cmd/mqadmin

# Many tests mostly wait, so more of them run at a time than there are processors.
# make lint runs go vet, and the linker is faster without symbols and debugging information.
cores=$(getconf _NPROCESSORS_ONLN)
read -ra flags <<<"-json -vet=off -ldflags=-s -timeout 30m -p $((cores + 1)) -parallel 4 ${TEST_FLAGS:-}"

# These functions take the import path and the directory of a package.
is_short() { [[ ! $1 =~ /(internal/test|scripts)/ || $1 =~ /internal/test/(kit/.*|mainjob|manual|simulation/check)$ ]]; }
is_simulation() { [[ $1 =~ /internal/test/(bridgesim|replay|simulation)$ ]]; }
is_long() { ! is_simulation "$@" && { ! is_short "$@" || grep -qs 'testing\.Short()' "$2"/*_test.go; }; }
is_system() { grep -Eqs "^func $system" "$2"/*_test.go; }

# Prints the packages of a module that a function selects. Those with many test files come first, so that none of the slowest runs
# alone at the end.
list_packages() {
	$go -C "$1" list -f '{{len .TestGoFiles}} {{len .XTestGoFiles}} {{.ImportPath}} {{.Dir}}' ./... |
		while read -r inside outside package dir; do
			if ((inside + outside > 0)) && "$2" "$package" "$dir"; then echo "$((inside + outside)) $package"; fi
		done | sort -rn | cut -d ' ' -f 2
}

# run_tests MODULE FUNCTION FLAG...
run_tests() {
	local packages
	packages=$(list_packages "$1" "$2") || return
	# shellcheck disable=SC2086 # a list of words
	[ -z "$packages" ] || $go -C "$1" test "${flags[@]}" "${@:3}" $packages
}

test_modules() {
	local status=0
	for module; do
		case $kind in
		short) run_tests "$module" is_short -short -skip "^$system" ;;
		long) run_tests "$module" is_long -skip "^$system" ;;
		system) run_tests "$module" is_system -run "^$system" ;;
		esac || status=1
	done
	if [ "$kind" = long ]; then
		$go run ./scripts/replay -go "$go" && run_tests . is_simulation -overlay bin/replay/overlay.json -skip "^$system" || status=1
	fi
	return $status
}

status=0
test_modules "$@" | "$gotestsum" --format pkgname --format-hide-empty-pkg --jsonfile "$results" --raw-command -- cat || status=1
echo "The 20 slowest tests:"
grep -v '"Test":"[^"]*/' "$results" | "$gotestsum" tool slowest --num 20 | sed 's|^github.com/mqadmin/mqadmin/|  |'
exit $status
