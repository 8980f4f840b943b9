//go:build !darwin && !windows

package broker

// readMachineMemory returns 0, because readMemoryLimit finds the size of the memory in /proc.
func readMachineMemory() int64 { return 0 }
