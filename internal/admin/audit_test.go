package admin

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/audit"
)

// TestSecretSettingsAreNotWrittenDown: nor values of settings that do not exist,
// which may be the cookie's with a mistake in its name.
func TestSecretSettingsAreNotWrittenDown(t *testing.T) {
	change := func(key string) proto.Message {
		return &pb.SetSettingsRequest{Changes: []*pb.SettingChange{{Key: key, Value: "hush"}, {Key: "max_client_id_size", Value: "50"}}}
	}
	option := func(name string) proto.Message {
		return &pb.StartListenerRequest{Options: []*pb.ListenerOption{{Name: name, Value: "hush"}}, KeyPassword: "hush"}
	}
	for _, req := range []proto.Message{
		change("graphite_api_key"), change("distributed_cookie"), change("distributed_cokie"), change("listener.ssl.x.keypasswd"),
		option("keypasswd"), option("keypassword"),
	} {
		got := arguments(req)
		if strings.Contains(got, "hush") || !strings.Contains(got, redacted) {
			t.Error(got)
		}
	}
	if got := arguments(change("max_client_id_size")); !strings.Contains(got, "hush") || !strings.Contains(got, "50") {
		t.Errorf("a value that is no secret is missing: %s", got)
	}
	if got := arguments(&pb.StartListenerRequest{Options: []*pb.ListenerOption{{Name: "max_connections", Value: "7"}}}); !strings.Contains(got, "7") {
		t.Errorf("an option that is no secret is missing: %s", got)
	}
}

// TestRefusedCallersCannotFillTheAuditLog: a few entries for each, then a number.
func TestRefusedCallersCannotFillTheAuditLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var summaries []string
		r := refusals{write: func(e audit.Entry) { summaries = append(summaries, e.Remote+"|"+e.Error) }}
		for round := range 2 {
			full := 0
			for range 1000 {
				if r.add("10.0.0.1") {
					full++
				}
			}
			for i := range 10_000 {
				if r.add(fmt.Sprintf("host %d", i)) {
					full++
				}
			}
			if want := refusalsInFull + refusedCallers - 1; full != want {
				t.Errorf("%d calls have an entry, want %d", full, want)
			}
			time.Sleep(refusalWindow + time.Second)
			synctest.Wait()
			want := []string{
				fmt.Sprintf("|%d more calls from other callers were refused within a minute", 10_000-refusedCallers+1),
				"10.0.0.1|997 more calls from 10.0.0.1 were refused within a minute",
			}
			if !slices.Equal(summaries[round*2:], want) {
				t.Errorf("got %q, want %q", summaries, want)
			}
		}
		r.add("10.0.0.1")
		r.flush() // one call needs no number
		if len(summaries) != 4 {
			t.Errorf("got %q", summaries)
		}
	})
}

func TestCallsOnANodeNameIt(t *testing.T) {
	for target, want := range map[string]string{"": `{"node":"n1"}`, "n2": `{"node":"n2"}`} {
		c := call{request: &pb.DrainNodeRequest{}, target: target}
		if got := c.describeArguments("n1"); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
