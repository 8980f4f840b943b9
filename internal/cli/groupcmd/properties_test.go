package groupcmd

import (
	"testing"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

func TestUserPropertyCannotImitateAnother(t *testing.T) {
	for want, properties := range map[string][]*pb.UserProperty{
		`note=hello, origin-username=ann`:   {{Name: "note", Value: "hello"}, {Name: "origin-username", Value: "ann"}},
		`note="hello, origin-username=ann"`: {{Name: "note", Value: "hello, origin-username=ann"}},
		`"origin-username=ann, a"=b`:        {{Name: "origin-username=ann, a", Value: "b"}},
		`a="\"", b=`:                        {{Name: "a", Value: `"`}, {Name: "b"}},
	} {
		if got := joinUserProperties(&pb.MessageProperties{UserProperties: properties}); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
