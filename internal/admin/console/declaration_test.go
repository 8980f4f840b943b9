package console

import (
	"context"
	"html"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/testing/protocmp"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// SetGroup warns of every new message expiry.
func (a *api) SetGroup(_ context.Context, req *pb.SetGroupRequest) (*pb.SetGroupResponse, error) {
	effect := &pb.Effect{Changed: true}
	if req.GetSettings().GetMessageExpiry() != nil {
		effect.Warnings = []string{"the group loses 3 jobs"}
	}
	if !req.GetDryRun() {
		a.changed = req
	}
	return &pb.SetGroupResponse{Effect: effect}, nil
}

func TestOnlyEditedSettingsAreSent(t *testing.T) {
	a := &api{}
	form, _ := url.ParseQuery("name=g&window=4&former_window=4&max_messages=&former_max_messages=9&policy=default&former_policy=by_topic")
	_, page := enter(t, newConsole(a, keyRing(), 1), "boss").post("group/set", form)
	want := &pb.SetGroupRequest{Name: "g", Settings: &pb.GroupSettings{MaxMessages: new(int64(0)), Policy: new("")}}
	if d := cmp.Diff(want, a.changed, protocmp.Transform()); d != "" || !strings.Contains(page, `data-url="/console/group?name=g"`) {
		t.Errorf("%s\n%s", page, d)
	}
}

func TestLosingJobsNeedsAConfirmation(t *testing.T) {
	a := &api{}
	v := enter(t, newConsole(a, keyRing(), 1), "boss")
	form := url.Values{"name": {"g"}}
	for _, expiry := range []string{"1h", "1s"} { // the confirmation of the first does not apply to the second
		form.Set("message_expiry", expiry)
		_, page := v.post("group/set", form)
		confirmed := regexp.MustCompile(`name="confirmed" value="([^"]+)"`).FindStringSubmatch(page)
		if a.changed != nil || confirmed == nil || !strings.Contains(page, "The group loses 3 jobs.") {
			t.Fatalf("%s: %v: %s", expiry, a.changed, page)
		}
		form.Set("confirmed", html.UnescapeString(confirmed[1]))
	}
	if _, page := v.post("group/set", form); a.changed == nil {
		t.Errorf("nothing was saved: %s", page)
	}
}

func TestDrainNeedsANode(t *testing.T) {
	v := enter(t, newConsole(&api{}, keyRing(), 1), "boss")
	for _, path := range []string{"nodes/drain", "nodes/uncordon"} {
		if code, page := v.post(path, url.Values{}); code != http.StatusBadRequest {
			t.Errorf("%s: %d %s", path, code, page)
		}
	}
	if _, page := v.page("nodes"); !strings.Contains(page, "accept_outage") || strings.Contains(page, "Drain n2") { // n2 is down
		t.Error(page)
	}
}
