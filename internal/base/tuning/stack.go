package tuning

// GrowStack makes the stack of the calling goroutine at least 8 KiB large. Go starts with 2 KiB, and doubles a full stack by
// copying and adjusting every frame. At the top of a goroutine there is almost nothing to adjust. Deep in a call, the
// same growth took a tenth of the CPU time of a CONNECT.
//
//go:noinline
func GrowStack() {
	var frame [4 << 10]byte
	keep(frame[:])
}

// keep prevents the compiler from removing the frame.
//
//go:noinline
func keep([]byte) {}
