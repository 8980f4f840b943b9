//go:build !linux

package journal

import "github.com/cockroachdb/pebble/v2/vfs"

// setDirect returns false, because only Linux gets direct writes.
func setDirect(vfs.File, bool) bool { return false }
