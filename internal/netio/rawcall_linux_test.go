package netio

import (
	"fmt"
	"net"
	"os"
	"testing"

	"github.com/mqadmin/mqadmin/internal/test/kit/machine"
)

// TestMain runs all tests twice: with raw system calls, and without them.
func TestMain(m *testing.M) {
	for _, off := range []bool{false, true} {
		rawCallsOff.Store(off)
		if code := machine.Isolate(m).Run(); code != 0 {
			fmt.Println("raw system calls were switched off:", off)
			os.Exit(code)
		}
	}
}

func TestSwitch(t *testing.T) {
	for value, off := range map[string]bool{"": false, "on": false, "off": true, "OFF": true, "0": true, "false": true} {
		if got := readSwitch(value).Load(); got != off {
			t.Errorf("%q: off is %v", value, got)
		}
	}
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ln = Unpolled(ln)
	defer ln.Close()
	if _, ordinary := ln.(*net.TCPListener); ordinary != rawCallsOff.Load() {
		t.Errorf("the listener is a %T", ln)
	}
}
