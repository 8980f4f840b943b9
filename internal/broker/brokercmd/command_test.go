package brokercmd

import (
	"os"
	"path/filepath"
	"testing"
)

func TestWhichBrokerIsMeant(t *testing.T) {
	installed := filepath.Join(t.TempDir(), "broker.conf")
	inUse := filepath.Join(t.TempDir(), "broker.conf")
	for _, name := range []string{installed, inUse, inUse + ".in-use"} {
		if err := os.WriteFile(name, nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, tc := range []struct {
		c    command
		want string
	}{
		{command{installed: installed}, installed},
		{command{installed: installed + ".gone"}, ""},
		{command{installed: installed, config: "mine.conf"}, "mine.conf"},
		{command{installed: installed, stdio: Stdio{Environ: []string{"BROKER_CONFIG=env.conf"}}}, "env.conf"},
		{command{installed: installed, dataDir: "data"}, ""},
		{command{installed: installed, runDir: "run"}, ""},
		{command{installed: installed, name: "vernemq"}, vernemqConfig},
		{command{installed: inUse, name: "vernemq"}, inUse},
	} {
		if got := tc.c.configFile(); got != tc.want {
			t.Errorf("%+v: %q, want %q", tc.c, got, tc.want)
		}
	}
}
