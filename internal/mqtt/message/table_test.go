package message

import (
	"runtime"
	"testing"
)

func TestTableKeepsNothingAlive(t *testing.T) {
	var table Table
	first := table.Add(&Message{ID: ID{Sequence: 1}})
	for seq := range uint64(10 * minPruned) {
		table.Add(&Message{ID: ID{Origin: 1, Sequence: seq}})
		if seq%(minPruned/2) == 0 {
			runtime.GC()
		}
	}
	runtime.GC()
	if got := table.Add(&Message{ID: first.ID}); got != first || table.Find(first.ID) != first {
		t.Error("the table did not return the message that is still in use")
	}
	if table.Find(ID{Origin: 1, Sequence: 10*minPruned - 1}) != nil {
		t.Error("the table kept a message that nothing else refers to")
	}
	if n := len(table.byID); n > 2*minPruned {
		t.Errorf("the table has %d entries for one message", n)
	}
}
