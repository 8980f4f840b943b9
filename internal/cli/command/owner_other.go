//go:build !unix

package command

import "io/fs"

// isOwn returns true, because on Windows the connection itself is checked: see package namedpipe.
func isOwn(fs.FileInfo) bool { return true }
