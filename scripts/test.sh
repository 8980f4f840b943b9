#!/usr/bin/env bash
# Runs the tests of some modules, and lists the 20 slowest: test.sh {own|system} MODULE...
# The system tests need other programs or root. Their names begin with TestSystem.
set -euo pipefail
cd "$(dirname "$0")/.."
go=${GO:-go} kind=$1
shift
system='TestSystem[A-Z]' results=bin/test/$kind.json
gotestsum=$($go tool -n -modfile=scripts/tools/test.mod gotestsum)

# All packages share one build of the programs.
export MQADMIN_CLUSTERTEST_BIN=$PWD/bin/test
$go build -buildvcs=false -ldflags=-w -o bin/test/ ./cmd/broker ./cmd/mqadmin

# Many tests mostly wait, so more of them run at a time than there are processors.
# make lint runs go vet, and the linker is faster without debugging information.
cores=$(getconf _NPROCESSORS_ONLN)
read -ra flags <<<"-json -vet=off -ldflags=-w -timeout 20m -p $((cores + 1)) -parallel 4 ${TEST_FLAGS:-}"

# Prints the packages of a module that have system tests, so that no other package is linked.
list_system_packages() {
	$go -C "$1" list -f '{{.ImportPath}} {{.Dir}}' ./... | while read -r package dir; do
		if grep -qs "^func $system" "$dir"/*_test.go; then echo "$package"; fi
	done
}

test_module() {
	local packages=./... selection=-skip
	if [ "$kind" = system ]; then
		packages=$(list_system_packages "$1") || return
		selection=-run
	fi
	[ -n "$packages" ] || return 0
	if [ "$1" = . ]; then # the longest packages start first, so that none of them runs alone at the end
		[ "$kind" = system ] || packages="./internal/cli ./internal/test/simulation ./internal/test/chaos ./internal/test/bench ./internal/test/hostile $packages"
		packages="./internal/test/clustertest $packages"
	fi
	# shellcheck disable=SC2086 # a list of words
	$go -C "$1" test "${flags[@]}" "$selection" "^$system" $packages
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
