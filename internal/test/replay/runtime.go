package replay

// The overlay of scripts/replay replaces this file.

// IsExact reports whether the test was built with the overlay.
func IsExact() bool { return false }

func seedRuntime(uint64) {}
