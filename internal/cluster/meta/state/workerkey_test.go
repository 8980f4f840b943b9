package state

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
)

func TestWorkerKeySurvivesSnapshots(t *testing.T) {
	key := &Key{Hash: make([]byte, 32), Scope: "mgmt", Role: "worker", Groups: []string{"billing", "mail"}}
	put := NewCommand(&metapb.PutKey{Key: key})
	m := newMaker()
	s, index := twoMembers(t, m)
	s.level = Level
	s.Apply(index+1, m.from(1, put))
	if got, _ := reload(t, s).Key(key.GetHash(), "mgmt"); !proto.Equal(got, key) {
		t.Errorf("the snapshot has %v", got)
	}
}
