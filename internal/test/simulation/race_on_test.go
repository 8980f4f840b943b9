//go:build race

package simulation_test

// defaultSeeds of basic workloads: the detector makes each ten times as
// expensive.
const defaultSeeds = 2

// defaultLinearSeeds of histories that are checked for linearizability.
const defaultLinearSeeds = 1
