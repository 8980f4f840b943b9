package quota

import (
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

func TestFindLargestPrefix(t *testing.T) {
	for topics, want := range map[string]Consumer{
		"":                                  {},
		":a":                                {"", "a", 1},
		":a/1 :b :b!/1 :b/1 :b/2 :b/3 :c/1": {"", "b/#", 3},
		":s/a/1 :s/b/1 :s/b/2 :s/b/3":       {"", "s/b/#", 3},
		":a/1 m:a/1 m:a/2 m:a/3 n:a/1":      {"m", "a/#", 3},
		":/1 :/2 :/3":                       {"", "/#", 3},
		":1/2/3/4/5/6/7":                    {"", "1/2/3/4/5/#", 1},
	} {
		s := state.New(nil)
		s.SetLocal()
		for word := range strings.FieldsSeq(topics) {
			m := &message.Message{Payload: []byte("x")}
			m.Mountpoint, m.Topic, _ = strings.Cut(word, ":")
			s.Apply(1, state.NewCommand(&metapb.SetRetained{Message: m.AppendBinary(nil)}))
		}
		if got := FindLargestPrefix(&s.View, func(*message.Packed) int { return 1 }); got != want {
			t.Errorf("%s: got %v, want %v", topics, got, want)
		}
	}
}
