//go:build race

package msgstore

// The race detector makes these tests fifteen times as slow, and further seeds start no other goroutines.
const defaultSeeds = 30
