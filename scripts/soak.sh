#!/usr/bin/env bash
# Runs the long tests within the given time: soak.sh MINUTES [STEP...]
# Tests of a fixed size are started during the first third of the time, and the next run continues with those that
# did not fit. Random workloads fill the rest. If steps are named, exactly those run.
# The step kubernetes changes the cluster of KUBECONFIG, so it runs only if it is named.
set -uo pipefail
cd "$(dirname "$0")/.." || exit
[[ ${1:-} =~ ^[1-9][0-9]*$ ]] || { echo 'MINUTES must be a positive whole number' >&2; exit 2; }
# A tenth of the time is left for compiling the last test, and for the seeds that are still running.
go=${GO:-go} budget=$(($1 * 54)) position=bin/soak-position failed=()
shift
fixed=(growth quotas damage queues hostile raftlog packets bridges migrate jobs packages systemd windows containers docker arm64 chart backup viewers phases joins replicas topics delayed history rates steady)
seed=${FIRST_SEED:-$((RANDOM * 32768 + 1))}

run_tests() { $go test -count=1 -v -vet=off -parallel 1 -timeout 60m "$@"; }

# Each seed gets a process of its own, and can be replayed.
simulate() { $go run ./scripts/replay -go "$go" && $go test -count=1 -v -vet=off -timeout 0 -overlay bin/replay/overlay.json "$@"; }

# Prints the seconds that are left for random workloads. They get a tenth of the budget even after a long test.
count_seconds_left() { echo $((budget - SECONDS > budget / 10 ? budget - SECONDS : budget / 10)); }

simulate_bridges() {
	local end=$((SECONDS + $(count_seconds_left) / 5)) first
	for ((first = seed; SECONDS < end; first += 24)); do
		simulate ./internal/test/bridgesim -run RandomFaults -first-seed $first -seeds 24 || return
	done
}

run_step() {
	echo "soak: $1, after $SECONDS of $budget seconds"
	case $1 in
	growth) run_tests ./internal/test/chaos -run BacklogsKeepToTheBudget -growth-table ;;
	quotas) run_tests ./internal/test/clustertest -run GreedyUser -greedy-user ;;
	damage) simulate ./internal/test/simulation -run DamagedFile -damages 200 ;;
	queues) run_tests ./internal/engine/queue -run 'Long|Burst' -messages "${MESSAGES:-1000000}" ;;
	hostile) run_tests ./internal/test/hostile -soak ;;
	raftlog) run_tests ./internal/storage/raftlog -torn-every 1 -rapid.checks 2000 ;;
	packets) run_tests ./internal/test/clustertest -run LargestPackets -largest 268435455 ;;
	bridges) run_tests ./internal/test/clustertest -run 'TestBridge$|BridgeBursts' -bridged 20000 ;;
	migrate) run_tests ./internal/test/clustertest -run CutOver -migrated 10000 ;;
	jobs) run_tests ./internal/test/clustertest -run 'TestRebalance$|DeleteManySessions' -jobs-at-scale ;;
	packages) run_tests ./scripts/packages -life ;;
	systemd) run_tests ./scripts/packages -run SystemDebian -qemu ;;
	containers) (cd scripts/image && run_tests . -run ClusterOfContainers -starts 10) ;;
	docker) run_tests ./scripts/deploy -run DockerFaults -docker-faults ;;
	arm64) run_tests ./internal/test/mainjob -run ARM64 -arm64 ;;
	chart) run_tests ./scripts/deploy -chart ;;
	kubernetes) run_tests ./scripts/deploy -run "OnKubernetes/${SCENARIO:-}" -kubernetes ;;
	windows) run_tests ./internal/test/chaos -run TestWindows -windows ;;
	backup) run_tests ./internal/test/chaos -run BackupMemory -backup-mib 5120 ;;
	viewers) run_tests ./internal/test/clustertest -run ViewerCost -viewer-cost ;;
	phases) run_tests ./internal/cluster/failover/phase -run AllHistories -faults 3 ;;
	joins)
		run_tests ./internal/cluster/membership/stage -run AllHistories -deep &&
			simulate ./internal/test/simulation -run JoinsInRandomOrder -join-seeds 200
		;;
	replicas) run_tests ./internal/cluster/replica/protocol -run AllStates -deep ;;
	topics) run_tests ./internal/engine/group/order -run NoFault -deep ;;
	delayed) run_tests ./internal/test/chaos -run 'DelayedMessagesWait|DelayedLateness' -delayed 1000000 -delayed-timed 20000 ;;
	history) run_tests ./internal/test/clustertest -run LongHistory -history-length 1000000 ;;
	rates) run_tests ./internal/test/workers -run SystemRates -rates ;;
	steady) run_tests ./internal/test/workers -run SystemSteadyWork -steady 20m ;;
	strict) simulate ./internal/test/simulation -run StrictWorkload -first-seed "$seed" -strict-seeds "${SEEDS:-100}" ;;
	bridgesim) simulate_bridges ;;
	simulation) # the four smaller tests add seven tenths to the time
		simulate ./internal/test/simulation -run 'RandomWorkload|Linearizable|MemberTurnover|ForgetfulWorkers|TopicsKeep' \
			-first-seed "$seed" -budget "$(($(count_seconds_left) * 10 / 17))s"
		;;
	*) echo "unknown step $1; the steps are: ${fixed[*]} kubernetes strict bridgesim simulation" >&2 && exit 2 ;;
	esac || failed+=("$1")
}

run_within_budget() {
	local first i next postponed=()
	mkdir -p bin
	first=$(cat $position 2>/dev/null || echo 0)
	for i in "${!fixed[@]}"; do
		next=$(((first + i) % ${#fixed[@]}))
		if ((SECONDS < budget / 3)); then
			run_step "${fixed[next]}"
			echo $((next + 1)) >$position
		else
			postponed+=("${fixed[next]}")
		fi
	done
	run_step bridgesim
	run_step simulation
	[ ${#postponed[@]} = 0 ] || echo "soak: not run, and first in the next run: ${postponed[*]}"
}

if [[ " $* " == *" kubernetes "* && -z ${KUBECONFIG:-} ]]; then
	echo 'the step kubernetes installs the chart in a real cluster; set KUBECONFIG to the file of that cluster' >&2
	exit 2
fi
trap 'exit 130' INT
[ $# -gt 0 ] || run_within_budget
for step; do run_step "$step"; done
[ ${#failed[@]} = 0 ] || { echo "soak: failed; repeat with: make soak STEPS='${failed[*]}' FIRST_SEED=$seed" >&2; exit 1; }
