package command

import (
	"testing"
	"testing/fstest"
)

func TestStartCommandFitsTheHost(t *testing.T) {
	const systemd, unit = "run/systemd/system", "usr/lib/systemd/system/mqadmin.service"
	for _, tt := range []struct {
		name string
		root fstest.MapFS
		want string
	}{
		{"the package with systemd", fstest.MapFS{systemd: {}, unit: {}}, `"systemctl start mqadmin"`},
		{"the package in a container", fstest.MapFS{unit: {}}, `"broker start"`},
		{"no package", fstest.MapFS{systemd: {}}, `"broker start"`},
	} {
		if got := quoteStartCommand(tt.root); got != tt.want {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
		}
	}
}
