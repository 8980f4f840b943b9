//go:build !linux

package line

import "net"

// readAcknowledged has no result on these systems, so only writing counts as progress.
func readAcknowledged(net.Conn) (n int64, ok bool) { return 0, false }
