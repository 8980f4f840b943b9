package broker

import (
	"testing"
	"testing/fstest"
)

func TestReadMemoryLimit(t *testing.T) {
	const machine = 16 << 30
	const groups = "5:cpu,cpuacct:/cpu.slice\n4:hugetlb,memory:/v1.slice/mqadmin.service\n0::/system.slice/mqadmin.service\n"
	for _, c := range []struct {
		path, text string
		want       int64
	}{
		{"sys/fs/cgroup/memory.max", "1073741824\n", 1 << 30},
		{"sys/fs/cgroup/system.slice/memory.max", "1073741824\n", 1 << 30},
		{"sys/fs/cgroup/memory.max", "max\n", machine},
		{"sys/fs/cgroup/memory.high", "536870912\n", 512 << 20},
		{"sys/fs/cgroup/system.slice/mqadmin.service/memory.high", "536870912\n", 512 << 20},
		{"sys/fs/cgroup/system.slice/other.service/memory.high", "536870912\n", machine},
		{"sys/fs/cgroup/memory/v1.slice/mqadmin.service/memory.limit_in_bytes", "536870912\n", 512 << 20},
		{"sys/fs/cgroup/memory/v1.slice/memory.limit_in_bytes", "536870912\n", 512 << 20},
		{"sys/fs/cgroup/memory/cpu.slice/memory.limit_in_bytes", "536870912\n", machine},
		{"sys/fs/cgroup/memory/memory.limit_in_bytes", "536870912\n", 512 << 20},
		{"sys/fs/cgroup/memory/memory.limit_in_bytes", "9223372036854771712\n", machine},
	} {
		root := fstest.MapFS{"proc/meminfo": {Data: []byte("MemTotal:       16777216 kB\nMemFree: 1 kB\n")}, c.path: {Data: []byte(c.text)}}
		root["proc/self/cgroup"] = &fstest.MapFile{Data: []byte(groups)}
		if got := readMemoryLimit(root); got != c.want {
			t.Errorf("%s = %q: got %d, want %d", c.path, c.text, got, c.want)
		}
	}
}
