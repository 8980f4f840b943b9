#!/usr/bin/env bash
# Runs the tests of some modules, and lists the 20 slowest: test.sh {own|long|system} MODULE...
# The system tests need other programs or root. Their names begin with TestSystem.
# The long tests are listed in long-tests.txt. All other tests are of the kind "own".
set -euo pipefail
cd "$(dirname "$0")/.."
go=${GO:-go} kind=$1
shift
results=bin/test/$kind.json
system='TestSystem[A-Z].*' long=$(grep '^Test' scripts/long-tests.txt | paste -s -d '|' -)
# The longest packages start first, so that none of them runs alone at the end.
case $kind in
own) selection=-skip names="$system|$long" first=(./internal/test/{clustertest,simulation,bench,hostile} ./internal/{broker,cli}) ;;
long) selection=-run names=$long first=(./internal/cli ./internal/test/{clustertest,simulation,chaos}) ;;
system) selection=-run names=$system first=(./internal/test/clustertest) ;;
*) echo "unknown kind $kind; the kinds are own, long and system" >&2 && exit 2 ;;
esac
export RAPID_SEED=${RAPID_SEED:-1} # the property tests try the same cases in every run
gotestsum=$($go tool -n -modfile=scripts/tools/test.mod gotestsum)

# A long test that was renamed would return to "make test" unnoticed.
if [ "$kind" = long ]; then
	defined=$(grep -rhoE --include='*_test.go' '^func Test[A-Za-z0-9_]+' api cmd internal scripts | cut -c6-)
	for name in ${long//|/ }; do
		grep -qx "$name" <<<"$defined" || { echo "scripts/long-tests.txt: there is no test $name" >&2 && exit 1; }
	done
fi

# All packages share one build of the programs.
export MQADMIN_CLUSTERTEST_BIN=$PWD/bin/test
$go build -buildvcs=false -ldflags=-w -o bin/test/ ./cmd/broker ./cmd/mqadmin

# Many tests mostly wait, so more of them run at a time than there are processors.
# make lint runs go vet, and the linker is faster without debugging information.
cores=$(getconf _NPROCESSORS_ONLN)
read -ra flags <<<"-json -vet=off -ldflags=-w -timeout 20m -p $((cores + 1)) -parallel 4 ${TEST_FLAGS:-}"

# Prints the packages of a module that have one of the named tests, so that no other package is linked.
list_packages() {
	$go -C "$1" list -f '{{.ImportPath}} {{.Dir}}' ./... | while read -r package dir; do
		if grep -Eqs "^func ($names)\(" "$dir"/*_test.go; then echo "$package"; fi
	done
}

test_module() {
	local packages=./...
	if [ "$selection" = -run ]; then
		packages=$(list_packages "$1") || return
	fi
	[ -n "$packages" ] || return 0
	[ "$1" != . ] || packages="${first[*]} $packages"
	# shellcheck disable=SC2086 # a list of words
	$go -C "$1" test "${flags[@]}" "$selection" "^($names)\$" $packages
}

test_modules() {
	local status=0
	for module; do test_module "$module" || status=1; done
	return $status
}

status=0
test_modules "$@" | "$gotestsum" --format pkgname --format-hide-empty-pkg --jsonfile "$results" --raw-command -- cat || status=1
echo "The 20 slowest tests:"
grep -v '"Test":"[^"]*/' "$results" | "$gotestsum" tool slowest --num 20 | sed 's|^github.com/mqadmin/mqadmin/|  |'
exit $status
