package session

import (
	"bytes"
	"os"
	"os/exec"
	"testing"
)

// TestWithoutRawSystemCalls repeats the tests that use real sockets in a process that has raw system calls switched off.
func TestWithoutRawSystemCalls(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	const tests = "^Test(Round|PacketsInPiecesOverSockets|NothingIsPutOff|RingFull|ConnectionsThatEnd)"
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.v", "-test.run", tests)
	cmd.Env = append(os.Environ(), "MQADMIN_RAW_SYSCALLS=off")
	if out, err := cmd.CombinedOutput(); err != nil || !bytes.Contains(out, []byte("--- PASS: TestRound")) {
		t.Errorf("%v\n%s", err, out)
	}
}
