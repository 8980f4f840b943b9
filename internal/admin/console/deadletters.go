package console

import (
	"net/url"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/groupspec"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

// letterFilter has the conditions for dead letters as a form has them. An empty field is no condition.
type letterFilter groupspec.SelectorText

func readLetterFilter(v url.Values) letterFilter {
	return letterFilter{
		Reason: v.Get("reason"), Outcome: v.Get("outcome"), MessageTopic: v.Get("message_topic"), Since: v.Get("since"), Until: v.Get("until"),
	}
}

// IsSet reports whether the filter has a condition.
func (f letterFilter) IsSet() bool { return f != letterFilter{} }

// Reasons returns the choices for Reason.
func (letterFilter) Reasons() []string { return groupinfo.Reasons() }

// Outcomes returns the choices for Outcome.
func (letterFilter) Outcomes() []string { return groupinfo.Outcomes() }

func (f letterFilter) listParameters() []string {
	return []string{"reason", f.Reason, "outcome", f.Outcome, "message_topic", f.MessageTopic, "since", f.Since, "until", f.Until}
}

func (f letterFilter) parseSelector() (groupspec.Selector, error) {
	s, err := groupspec.SelectorText(f).Parse(time.Now())
	if err != nil {
		return s, status.Error(codes.InvalidArgument, err.Error())
	}
	return s, nil
}

// fixTimes replaces durations with the times in s, so that a later action applies to the period that the page has shown.
func (f letterFilter) fixTimes(s groupspec.Selector) letterFilter {
	if s.Since != nil {
		f.Since = s.Since.AsTime().Format(time.RFC3339Nano)
	}
	if s.Until != nil {
		f.Until = s.Until.AsTime().Format(time.RFC3339Nano)
	}
	return f
}

// loadDeadLetters adds the dead letters that the address of the page selects.
func (p *groupPage) loadDeadLetters(r *request, g groupspec.Named) error {
	s, err := p.Filter.parseSelector()
	if err != nil {
		return err
	}
	token := r.URL.Query().Get("page")
	resp, err := pb.NewGroupServiceClient(r.conn).ShowDeadLetters(r.Context(), &pb.ShowDeadLettersRequest{
		Name: g.GetName(), Topic: g.GetTopic(), Mountpoint: g.GetMountpoint(), Limit: pageRows, PageToken: token,
		Reason: s.Reason, Outcome: s.Outcome, MessageTopic: s.MessageTopic, Since: s.Since, Until: s.Until,
	})
	if err != nil {
		return err
	}
	p.DeadLetters, p.Shown = resp.GetDeadLetters(), p.Filter.fixTimes(s)
	p.First, p.Next = linkPages("group", token, resp.GetNextPageToken(), append(listGroupParameters(g), p.Filter.listParameters()...)...)
	return nil
}

// readSelector returns the dead letters that a form acts on.
func (r *request) readSelector() (groupspec.Selector, error) {
	filter := readLetterFilter(r.PostForm)
	filter.MessageTopic = r.formText("message_topic")
	s, err := filter.parseSelector()
	if r.PostForm.Has("id") {
		s.ID = new(r.PostForm.Get("id"))
	}
	return s, err
}

func (s *Console) replayDeadLetters(r *request) error {
	selector, err := r.readSelector()
	if err != nil {
		return err
	}
	req := &pb.ReplayDeadLettersRequest{
		Id: selector.ID, Reason: selector.Reason, Outcome: selector.Outcome, MessageTopic: selector.MessageTopic, Since: selector.Since, Until: selector.Until,
	}
	req.Name, req.Topic, req.Mountpoint = r.readGroup()
	r.removeDeadlines()
	resp, err := pb.NewGroupServiceClient(r.conn).ReplayDeadLetters(r.Context(), req)
	if err != nil {
		return err
	}
	return s.confirmOnNodes(r, groupURL(req), "dead-replayed", resp.GetEffect(), resp.GetFailures())
}

func (s *Console) deleteDeadLetters(r *request) error {
	selector, err := r.readSelector()
	if err != nil {
		return err
	}
	req := &pb.DeleteDeadLettersRequest{
		Id: selector.ID, Reason: selector.Reason, Outcome: selector.Outcome, MessageTopic: selector.MessageTopic, Since: selector.Since, Until: selector.Until,
	}
	req.Name, req.Topic, req.Mountpoint = r.readGroup()
	resp, err := pb.NewGroupServiceClient(r.conn).DeleteDeadLetters(r.Context(), req)
	if err != nil {
		return err
	}
	return s.confirmOnNodes(r, groupURL(req), "dead-deleted", resp.GetEffect(), resp.GetFailures())
}
