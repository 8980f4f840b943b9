//go:build testdisk

package main

import "github.com/mqadmin/mqadmin/internal/test/kit/machine"

// Only tests build the broker with this tag, so that they do not depend on the free space of their machine.
func init() { machine.FixDiskUsage() }
