//go:build !race

package msgstore

const defaultSeeds = 150
