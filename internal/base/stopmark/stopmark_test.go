package stopmark

import (
	"path/filepath"
	"testing"
)

func TestMarkFollowsTheLastCall(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "admin.sock")
	for i, isStopped := range []bool{false, true, true, false} {
		if err := Set(socket, isStopped); err != nil || Exists(socket) != isStopped {
			t.Errorf("call %d: the mark exists: %v, want %v; error %v", i, Exists(socket), isStopped, err)
		}
	}
}
