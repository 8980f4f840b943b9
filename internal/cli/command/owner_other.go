//go:build !unix

package command

import "io/fs"

// isOwn returns true, because files have no Unix owner on this platform.
func isOwn(fs.FileInfo) bool { return true }
