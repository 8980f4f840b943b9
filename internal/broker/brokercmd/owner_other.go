//go:build !unix

package brokercmd

import "io/fs"

// keepOwner does nothing: a file inherits its rights from the directory.
func keepOwner(string, fs.FileInfo) error { return nil }
