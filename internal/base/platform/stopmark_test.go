package platform

import (
	"path/filepath"
	"testing"
)

func TestMarkFollowsTheLastCall(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "admin.sock")
	for i, isStopped := range []bool{false, true, true, false} {
		if err := SetStopMark(socket, isStopped); err != nil || HasStopMark(socket) != isStopped {
			t.Errorf("call %d: the mark exists: %v, want %v; error %v", i, HasStopMark(socket), isStopped, err)
		}
	}
}
