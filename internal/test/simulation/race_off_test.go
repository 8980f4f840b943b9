//go:build !race

package simulation_test

// defaultSeeds of basic workloads, each less than half a second of CPU.
const defaultSeeds = 20

// defaultLinearSeeds of histories that are checked for linearizability.
const defaultLinearSeeds = 5
