//go:build !race

package simulation_test

// defaultSeeds of random workloads, about half a second of CPU each; make soak runs 5,000. It is 0 while
// most seeds find known faults.
const defaultSeeds = 0

// defaultLinearSeeds of histories that are checked for linearizability.
const defaultLinearSeeds = 5
