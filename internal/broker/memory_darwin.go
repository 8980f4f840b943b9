package broker

import "golang.org/x/sys/unix"

// readMachineMemory returns the size of the physical memory, or 0 if it is not known.
func readMachineMemory() int64 {
	bytes, _ := unix.SysctlUint64("hw.memsize")
	return int64(bytes)
}
