package replica

import (
	"bytes"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"
)

func TestRequestIsLimitedInBytes(t *testing.T) {
	l := &ownerLog{fs: vfs.NewMem(), path: "log", maxBytes: func() int64 { return 1 << 30 }, last: 1, isKeeping: true}
	l.StoreLog(&raft.Log{Index: 2, Data: make([]byte, maxMemoryBytes)})
	data := bytes.Repeat([]byte{7}, maxRequestBytes/2)
	var req raft.AppendEntriesRequest
	for index := uint64(3); index < 7; index++ {
		l.StoreLog(&raft.Log{Index: index, Data: data})
		e := new(raft.Log)
		if err := (lazyLog{l}).GetLog(index, e); err != nil || e.Data != nil {
			t.Fatalf("Raft has read %d bytes from the file: %v", len(e.Data), err)
		}
		req.Entries = append(req.Entries, e)
	}
	if err := l.loadRequest(&req); err != nil || len(req.Entries) != 2 || !bytes.Equal(req.Entries[1].Data, data) {
		t.Errorf("the request has %d entries: %v", len(req.Entries), err)
	}
}
