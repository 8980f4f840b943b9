package brokercmd

import (
	"path/filepath"
	"slices"
	"testing"
)

// Windows starts a service in a directory of its own.
func TestServiceArgsAreAbsolute(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	for _, c := range []struct {
		command command
		want    []string
	}{
		{command{}, []string{"console", "--data-dir", filepath.Join(dir, "data")}},
		{command{config: "broker.conf"}, []string{"console", "--config", filepath.Join(dir, "broker.conf")}},
		{command{dataDir: "d", runDir: "r", logDir: "l"}, []string{
			"console", "--data-dir", filepath.Join(dir, "d"), "--run-dir", filepath.Join(dir, "r"), "--log-dir", filepath.Join(dir, "l"),
		}},
	} {
		got, err := c.command.serviceArgs()
		if err != nil || !slices.Equal(got, c.want) {
			t.Errorf("%+v: %v %v, want %v", c.command, got, err, c.want)
		}
	}
}

func TestFlagsOfAnotherBrokerDoNotMeanTheService(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	service := []string{"console", "--config", filepath.Join(dir, "broker.conf"), "--run-dir", dir}
	for _, c := range []struct {
		command command
		want    bool
	}{
		{command{}, true},
		{command{installed: dir}, true}, // the default file exists, but the service has another one
		{command{config: "broker.conf"}, true},
		{command{config: "BROKER.CONF", runDir: "."}, true},
		{command{config: "other.conf"}, false},
		{command{config: "broker.conf", runDir: "other"}, false},
		{command{dataDir: "data"}, false},
		{command{stdio: Stdio{Environ: []string{"BROKER_CONFIG=other.conf"}}}, false},
	} {
		if got := c.command.matchesService(service); got != c.want {
			t.Errorf("%+v: %v, want %v", c.command, got, c.want)
		}
	}
}
