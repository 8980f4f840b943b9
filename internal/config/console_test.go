package config

import (
	"slices"
	"testing"
)

func TestConsoleIsOnlyADefaultWithoutAFileOnLoopback(t *testing.T) {
	hasConsole := func(c *Config, err error) bool {
		if err != nil {
			t.Fatal(err)
		}
		return slices.ContainsFunc(c.Listeners(), func(l Listener) bool { return slices.Contains(l.HTTPModules, "console") })
	}
	for variable, want := range map[string]bool{
		"": true,
		"BROKER_LISTENER__HTTP__DEFAULT=127.0.0.1:9999":                  true,
		"BROKER_LISTENER__HTTP__DEFAULT=0.0.0.0:8888":                    false,
		"BROKER_HTTP_MODULES=[vmq_health_http]":                          false,
		"BROKER_LISTENER__HTTP__DEFAULT__HTTP_MODULES=[vmq_health_http]": false,
		"BROKER_HTTP_MODULE__CONSOLE__AUTH__MODE=noauth":                 false,
	} {
		if got := hasConsole(Default(Options{Environ: []string{variable}})); got != want {
			t.Errorf("%q: console %v, want %v", variable, got, want)
		}
	}
	if hasConsole(Parse("broker.conf", []byte("listener.http.default = 127.0.0.1:8888"), Options{})) {
		t.Error("a configuration file that does not list the console opens it")
	}
}
