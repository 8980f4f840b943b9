//go:build unix

package broker

import "golang.org/x/sys/unix"

// isWritable reports whether this user may write to a file or directory.
func isWritable(path string) bool { return unix.Access(path, unix.W_OK) == nil }
