//go:build !windows

package broker

import "github.com/mqadmin/mqadmin/internal/cluster/meta"

func systemDisk() meta.Disk { return meta.SystemDisk() }
