package cli

import (
	"bytes"
	"strings"
	"testing"
)

// The flags for the connection work with commands that have a key of the same name. Each line gets as far
// as the connection, which fails in a way that shows the flags that it was given.
func TestKeysDoNotHideFlagsOfTheProgram(t *testing.T) {
	const (
		remote  = "--address requires a client certificate"
		socket  = "cannot reach a broker at /nonexistent/socket"
		keyFile = "loading the client certificate: open"
	)
	for line, want := range map[string]string{
		"--address 127.0.0.1:1 ban add client-id=x":                            remote,
		"ban delete client-id=x --address=127.0.0.1:1":                         remote,
		"ban add address=192.0.2.1 --address 127.0.0.1:1":                      remote,
		"--address 127.0.0.1:1 listener stop --address 127.0.0.1 --port 1":     remote,
		"listener start address=127.0.0.1 port=1 --address [::1]:1":            remote,
		"ban add --address 2001:db8::1":                                        socket,
		"listener stop --address=127.0.0.1 port=1":                             socket,
		"api-key delete --key 0123456789abcdef":                                socket,
		"config show --key=max_inflight_messages":                              socket,
		"--address 127.0.0.1:1 --cert /no/c --key /no/k api-key delete key=k":  keyFile,
		"config reset --address 127.0.0.1:1 --cert /no/c --key /no/k":          keyFile,
		"--address 127.0.0.1:1 --cert /no/c --key /no/k config show --key=max": keyFile,
	} {
		var out bytes.Buffer
		getenv := func(name string) string {
			return map[string]string{"MQADMIN_SOCKET": "/nonexistent/socket", "XDG_CONFIG_HOME": t.TempDir()}[name]
		}
		Run(t.Context(), strings.Fields("mqadmin "+line), System{In: strings.NewReader(""), Out: &out, Err: &out, Getenv: getenv})
		if !strings.Contains(out.String(), want) {
			t.Errorf("%s: %s", line, &out)
		}
	}
}
