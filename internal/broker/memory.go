package broker

import (
	"fmt"
	"io/fs"
)

// readMemoryLimit returns the bytes of memory that this process may use: those of the machine, or the limit of its
// container if that is lower. It assumes 4 GiB if the system reports neither.
func readMemoryLimit(root fs.FS) int64 {
	limit := int64(4 << 30)
	if kib, ok := scanNumber(root, "proc/meminfo", "MemTotal: %d kB"); ok {
		limit = kib << 10
	}
	for _, path := range []string{"sys/fs/cgroup/memory.max", "sys/fs/cgroup/memory/memory.limit_in_bytes"} { // cgroup v2 and v1
		if bytes, ok := scanNumber(root, path, "%d"); ok { // without a limit, v2 has the word "max"
			limit = min(limit, bytes)
		}
	}
	return limit
}

func scanNumber(root fs.FS, path, format string) (n int64, ok bool) {
	text, err := fs.ReadFile(root, path)
	if err == nil {
		_, err = fmt.Sscanf(string(text), format, &n)
	}
	return n, err == nil && n > 0
}
