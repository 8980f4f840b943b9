package broker

import (
	"unsafe"

	"golang.org/x/sys/windows"
)

// readMachineMemory returns the size of the physical memory, or 0 if it is not known.
func readMachineMemory() int64 {
	var status struct { // MEMORYSTATUSEX
		length, _ uint32
		total     uint64
		_         [6]uint64
	}
	status.length = uint32(unsafe.Sizeof(status))
	_, _, _ = windows.NewLazySystemDLL("kernel32.dll").NewProc("GlobalMemoryStatusEx").Call(uintptr(unsafe.Pointer(&status)))
	return int64(status.total)
}
