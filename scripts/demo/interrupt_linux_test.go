package main

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// openTerminal returns both ends of a pseudo terminal.
func openTerminal(t *testing.T) (master, terminal *os.File) {
	t.Helper()
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	if err != nil {
		t.Skip("there are no terminals here: ", err)
	}
	t.Cleanup(func() { master.Close() })
	if err := unix.IoctlSetPointerInt(int(master.Fd()), unix.TIOCSPTLCK, 0); err != nil {
		t.Fatal(err)
	}
	n, err := unix.IoctlGetInt(int(master.Fd()), unix.TIOCGPTN)
	if err != nil {
		t.Fatal(err)
	}
	terminal, err = os.OpenFile(fmt.Sprintf("/dev/pts/%d", n), os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { terminal.Close() })
	return master, terminal
}

// TestInterruptedMakeSucceeds: Ctrl-C is how the demo ends on a terminal, which sends
// it to everything in the foreground. make must not take it for its own end.
func TestInterruptedMakeSucceeds(t *testing.T) {
	if _, err := exec.LookPath("make"); err != nil {
		t.Skip("make is not installed")
	}
	demo := filepath.Join(t.TempDir(), "go") // in place of "go run ./scripts/demo"
	// A sleep in the foreground would delay the trap if the signal came just before it.
	const script = "#!/bin/bash\nsleep 60 &\ntrap 'kill $!; exit 0' INT\necho running\nwait\n"
	if err := os.WriteFile(demo, []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
	master, terminal := openTerminal(t)
	cmd := exec.CommandContext(t.Context(), "make", "-C", "../..", "-o", "build", "demo", "GO="+demo)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = terminal, terminal, terminal
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	for b := make([]byte, 1024); !bytes.Contains(out.Bytes(), []byte("running")); {
		n, err := master.Read(b)
		if err != nil {
			t.Fatalf("%v: %s", err, &out)
		}
		out.Write(b[:n])
	}
	if _, err := master.Write([]byte{3}); err != nil { // Ctrl-C
		t.Fatal(err)
	}
	if err := cmd.Wait(); err != nil {
		t.Errorf("make ended with %v", err)
	}
}
