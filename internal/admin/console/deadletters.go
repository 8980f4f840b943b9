package console

import (
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/groupspec"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

// letterFilter has the conditions for dead letters as a form has them. An empty field is no condition.
type letterFilter groupspec.SelectorText

func readLetterFilter(read func(field string) string) letterFilter {
	return letterFilter{Reason: read("reason"), Outcome: read("outcome"), MessageTopic: read("message_topic"), Since: read("since"), Until: read("until")}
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

// parseSelector takes a time without a zone for UTC, in which the pages show all times.
func (f letterFilter) parseSelector() (groupspec.Selector, error) {
	for _, text := range []*string{&f.Since, &f.Until} {
		for _, layout := range []string{time.DateTime, "2006-01-02T15:04:05", "2006-01-02 15:04"} {
			if t, err := time.Parse(layout, *text); err == nil {
				*text = t.Format(time.RFC3339Nano)
			}
		}
	}
	return groupspec.SelectorText(f).Parse(time.Now())
}

// DescribePeriod is for a result of fixTimes.
func (f letterFilter) DescribePeriod() string {
	until, _ := time.Parse(time.RFC3339Nano, f.Until) // fixTimes has written it
	if since, err := time.Parse(time.RFC3339Nano, f.Since); err == nil {
		return "from " + moment(since) + " to " + moment(until)
	}
	return "from before " + moment(until)
}

// fixTimes returns the filter with the times of s, so that a later action applies only to the period that the page has shown.
func (f letterFilter) fixTimes(s groupspec.Selector, shown time.Time) letterFilter {
	if s.Since != nil {
		f.Since = s.Since.AsTime().Format(time.RFC3339Nano)
	}
	if s.Until != nil && s.Until.AsTime().Before(shown) {
		shown = s.Until.AsTime()
	}
	f.Until = shown.UTC().Format(time.RFC3339Nano)
	return f
}

// Selected returns the number of dead letters that the filter selects, or 0 if the page does not know it.
func (p groupPage) Selected() int64 {
	switch {
	case !p.Filter.IsSet():
		return p.GetGroup().GetDeadLetters()
	case p.First == "" && p.Next == "":
		return int64(len(p.DeadLetters))
	}
	return 0
}

// loadDeadLetters adds the dead letters that the address of the page selects.
func (p *groupPage) loadDeadLetters(r *request, g groupspec.Named, shown time.Time) error {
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
	p.DeadLetters, p.Shown = resp.GetDeadLetters(), p.Filter.fixTimes(s, shown)
	p.First, p.Next = linkPages("group", token, resp.GetNextPageToken(), append(listGroupParameters(g), p.Filter.listParameters()...)...)
	return nil
}

// readSelector returns the dead letters that a form acts on.
func (r *request) readSelector() (groupspec.Selector, error) {
	filter := readLetterFilter(r.formText)
	filter.Since, filter.Until = r.formText(seenPrefix+"since"), r.formText(seenPrefix+"until")
	s, err := filter.parseSelector()
	if r.PostForm.Has("id") {
		s.ID = new(r.PostForm.Get("id"))
	}
	return s, err
}

func replayDeadLetters(r *request) (any, error) {
	selector, err := r.readSelector()
	if err != nil {
		return nil, err
	}
	req := &pb.ReplayDeadLettersRequest{
		Id: selector.ID, Reason: selector.Reason, Outcome: selector.Outcome, MessageTopic: selector.MessageTopic, Since: selector.Since, Until: selector.Until,
	}
	req.Name, req.Topic, req.Mountpoint = r.readGroup()
	return pb.NewGroupServiceClient(r.conn).ReplayDeadLetters(r.Context(), req)
}

func deleteDeadLetters(r *request) (any, error) {
	selector, err := r.readSelector()
	if err != nil {
		return nil, err
	}
	req := &pb.DeleteDeadLettersRequest{
		Id: selector.ID, Reason: selector.Reason, Outcome: selector.Outcome, MessageTopic: selector.MessageTopic, Since: selector.Since, Until: selector.Until,
	}
	req.Name, req.Topic, req.Mountpoint = r.readGroup()
	return pb.NewGroupServiceClient(r.conn).DeleteDeadLetters(r.Context(), req)
}
