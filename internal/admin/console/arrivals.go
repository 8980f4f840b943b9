package console

import (
	"cmp"
	"html/template"
	"maps"
	"net/url"
	"strconv"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/effect"
	"github.com/mqadmin/mqadmin/internal/admin/fanout"
	"github.com/mqadmin/mqadmin/internal/admin/groupstats"
)

// This file keeps an action on a whole queue from destroying work that its question has not shown. The size of the queue cannot tell,
// because its receivers may have taken as many messages as have arrived. The form therefore has markField, and the action is refused if
// the queue has anything later. Only clearing a client's queue can leave those messages and go ahead.

// arrivals is the result of looking for work that has arrived since a question.
type arrivals struct {
	areFound bool
	// unasked are the nodes that could not say.
	unasked []*pb.NodeFailure
}

// askIfMoreArrived returns the function that asks again if find has a result, and the action would delete something.
func askIfMoreArrived(find func(*request) (arrivals, error)) func(*request, action) (*question, error) {
	return func(r *request, a action) (*question, error) {
		if !r.PostForm.Has(arrivalsField) {
			return nil, nil
		}
		later, err := find(r)
		isInDoubt := len(later.unasked) > 0 && !r.isConfirmed
		if err != nil || !later.areFound && !isInDoubt {
			return nil, err
		}
		q, counts, err := a.askWithNewBounds(r)
		isHarmless := counts["jobs_deleted"]+counts["dead_letters_deleted"]+counts["messages_deleted"] == 0
		if err != nil || isHarmless && !isInDoubt {
			return nil, err
		}
		if !later.areFound {
			q.Lines[0] = later.unasked[0].GetNode() + " could not say whether more has arrived since the question, so nothing has been done."
		}
		return q, nil
	}
}

// askWithNewBounds returns the question about all present work of a queue, and the counts of its dry run.
func (a action) askWithNewBounds(r *request) (*question, map[string]uint64, error) {
	bounds, err := a.endsQueue(r) // first, so that the numbers include everything within the bounds
	if err != nil {
		return nil, nil, err
	}
	preview, err := a.preview(r.withBounds(url.Values{markField: nil}))
	if err != nil {
		return nil, nil, err
	}
	q := r.newQuestion(preview)
	q.Lines, q.OffersLater = append([]string{"More has arrived since the question, so nothing has been done."}, q.Lines...), true
	maps.Copy(q.bounds, bounds)
	return q, effect.Read(preview).Counts, nil
}

// askWithoutMark is for a node of release 0.9, which refuses a call with a mark.
func (a action) askWithoutMark(r *request) (*question, error) {
	q, _, err := a.askWithNewBounds(r)
	if err == nil {
		q.Lines[0], q.bounds[markField] = "The client's node runs an earlier release, so the action may also take what arrives until you confirm.", nil
	}
	return q, err
}

func formatMoment(t time.Time) string { return t.UTC().Format(time.RFC3339Nano) }

func boundByNow(*request) (url.Values, error) {
	return url.Values{markField: {formatMoment(time.Now())}}, nil
}

// readMoment returns the mark of a form about a group, or nil.
func (r *request) readMoment() *timestamppb.Timestamp {
	if !r.PostForm.Has(markField) {
		return nil
	}
	t, _ := time.Parse(time.RFC3339Nano, r.formText(markField)) // everything is later than the zero time
	return timestamppb.New(t)
}

// hasGrown compares a counter with that of the form.
func (r *request) hasGrown(counter int64) bool {
	seen, _ := strconv.ParseInt(r.PostForm.Get(arrivalsField), 10, 64) // 0 errs towards asking
	return counter > seen
}

// countGroupArrivals returns a number that grows with each new job and each new dead letter. It also reveals the jobs that were moved or
// replayed into the group, which may keep an earlier time.
func countGroupArrivals(g *pb.Group) int64 { return int64(g.GetAccepted() + g.GetDead()) }

// announceGroup returns the hidden fields with the bounds of a group as a page shows it.
func announceGroup(g *pb.Group, shown time.Time) template.HTML {
	return hiddenField(arrivalsField, strconv.FormatInt(countGroupArrivals(g), 10)) + hiddenField(markField, formatMoment(shown))
}

func boundGroup(r *request) (url.Values, error) {
	bounds, _ := boundByNow(r)
	g, err := r.readFigures()
	bounds.Set(arrivalsField, strconv.FormatInt(countGroupArrivals(g), 10))
	return bounds, err
}

func findGroupArrivals(r *request) (arrivals, error) {
	g, err := r.readFigures()
	if g == nil || r.hasGrown(countGroupArrivals(g)) {
		return arrivals{areFound: g != nil}, err
	}
	name, topic, mountpoint, since := g.GetName(), g.GetTopic(), g.GetMountpoint(), r.readMoment()
	groups := pb.NewGroupServiceClient(r.conn)
	if groupstats.IsHistory(g) {
		kept, err := groups.ReadHistory(r.Context(), &pb.ReadHistoryRequest{Name: name, Topic: topic, Mountpoint: mountpoint, Since: since, Limit: 1})
		return arrivals{len(kept.GetMessages()) > 0, kept.GetFailures()}, err
	}
	dead, err := groups.ShowDeadLetters(r.Context(), &pb.ShowDeadLettersRequest{Name: name, Topic: topic, Mountpoint: mountpoint, Since: since, Limit: 1})
	if err != nil || len(dead.GetDeadLetters()) > 0 {
		return arrivals{areFound: true}, err
	}
	req := &pb.ShowJobsRequest{Name: name, Topic: topic, Mountpoint: mountpoint, Since: since, Limit: 1}
	jobs, err := pb.NewJobServiceClient(r.conn).ShowJobs(r.Context(), req)
	return arrivals{len(jobs.GetJobs()) > 0, append(dead.GetFailures(), jobs.GetFailures()...)}, err
}

// readFigures returns the group that a form acts on, or nil if there is none.
func (r *request) readFigures() (*pb.Group, error) {
	req := &pb.ShowGroupsRequest{}
	req.Name, req.Topic, req.Mountpoint = r.readGroup()
	resp, err := pb.NewGroupServiceClient(r.conn).ShowGroups(r.Context(), req)
	return cmp.Or(resp.GetGroups()...), err
}

// readMark returns the mark of a client's queue, or "" if its node runs release 0.9, or no node has the session.
func (r *request) readMark(mountpoint, id string) (mark string, _ error) {
	stream, err := pb.NewQueueServiceClient(r.conn).ShowQueue(r.Context(), &pb.ShowQueueRequest{
		ClientId: id, Mountpoint: mountpoint, Limit: 1, Fields: []string{"state"}, WithMark: true,
	})
	err = fanout.ReceiveAll(stream, err, func(resp *pb.ShowQueueResponse) { mark = cmp.Or(mark, resp.GetSummary().GetMark()) })
	if code := status.Code(err); code == codes.Unimplemented || code == codes.NotFound {
		return "", nil
	}
	return mark, err
}

// Bounds returns the mark of the client's queue. Without one, it has a counter of the messages, which is exact only within one connection.
func (p clientPage) Bounds() url.Values {
	if p.mark != "" {
		return url.Values{markField: {p.mark}, arrivalsField: nil}
	}
	return url.Values{markField: nil, arrivalsField: {strconv.FormatInt(p.countArrivals(), 10)}}
}

func (p clientPage) countArrivals() int64 {
	n := p.Waiting() + p.Session.GetDroppedMessages()
	for _, c := range p.Connections {
		n += c.GetMessagesSent()
	}
	return n
}

func boundClient(r *request) (url.Values, error) {
	p := clientPage{Mountpoint: r.formText("mountpoint"), ID: r.formText("id")}
	p.mark, _ = r.readMark(p.Mountpoint, p.ID) // Bounds has a substitute
	err := p.readSession(r)
	return p.Bounds(), err
}

// findClientArrivals is used only for a form without a mark. The admin API checks a mark itself.
func findClientArrivals(r *request) (arrivals, error) {
	p := clientPage{Mountpoint: r.formText("mountpoint"), ID: r.formText("id")}
	err := p.readSession(r)
	return arrivals{areFound: r.hasGrown(p.countArrivals())}, err
}
