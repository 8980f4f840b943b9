package session

import (
	"testing"
	"unsafe"
)

// With the allocator's header of 8 bytes, a larger conn would move from the size class of 1,024 bytes to that of 1,152.
func TestConnStaysInItsSizeClass(t *testing.T) {
	if size := unsafe.Sizeof(conn{}); size > 1016 {
		t.Errorf("a conn has %d bytes; put fields that few connections need behind a pointer", size)
	}
}
