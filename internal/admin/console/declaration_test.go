package console

import (
	"context"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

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
	c := newConsole(a, keyRing(), 1)
	v := enter(t, c, "boss")
	_, page := v.post("group/set", url.Values{"name": {"g"}, "message_expiry": {"1h"}})
	expectOnPage(t, page, "The group loses 3 jobs.")
	expectOnPage(t, enter(t, c, "boss").confirm("group/set", page), "belongs to another login")
	expectOnPage(t, v.confirm("group/delete", page), "belongs to another login")
	if a.changed != nil {
		t.Fatalf("saved without a confirmation: %v", a.changed)
	}
	v.post("group/set", url.Values{questionField: sealedQuestion.FindStringSubmatch(page)[1:], "message_expiry": {"1s"}})
	if saved, _ := a.changed.(*pb.SetGroupRequest); saved.GetSettings().GetMessageExpiry().AsDuration() != time.Hour {
		t.Errorf("the question was about 1h, and the request is %v", saved)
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
