package console

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
)

// lossPage is which messages did not arrive.
type lossPage struct {
	// By is reason, client, topic or node; Since is a key of spans.
	By, Since string
	Answer    *pb.ShowLossesResponse
}

// lossKeys are the choices of By, and spans those of Since.
var (
	lossKeys = map[string]pb.LossKey{
		"reason": pb.LossKey_LOSS_KEY_REASON,
		"client": pb.LossKey_LOSS_KEY_CLIENT,
		"topic":  pb.LossKey_LOSS_KEY_TOPIC,
		"node":   pb.LossKey_LOSS_KEY_NODE,
	}
	spans = map[string]time.Duration{"15m": 15 * time.Minute, "1h": time.Hour, "24h": 24 * time.Hour, "7d": 7 * 24 * time.Hour, "30d": loss.MaxSince}
)

// Tabs are links to the same losses by other keys.
func (p lossPage) Tabs() []tab {
	var out []tab
	for _, key := range []string{"reason", "client", "topic", "node"} {
		out = append(out, tab{"By " + key, Path + "losses?" + url.Values{"by": {key}, "since": {p.Since}}.Encode(), key == p.By})
	}
	return out
}

// Spans are links to the losses of other times.
func (p lossPage) Spans() []tab {
	var out []tab
	for _, s := range [][2]string{{"15m", "15 min"}, {"1h", "1 hour"}, {"24h", "24 hours"}, {"7d", "7 days"}, {"30d", "30 days"}} {
		out = append(out, tab{s[1], Path + "losses?" + url.Values{"by": {p.By}, "since": {s[0]}}.Encode(), s[0] == p.Since})
	}
	return out
}

// IsOutdated reports whether a node is missing because its version does not count losses.
func (p lossPage) IsOutdated(node string) bool {
	return slices.Contains(p.Answer.GetOutdatedNodes(), node)
}

// IsComplete reports whether the counts cover all losses of the period.
func (p lossPage) IsComplete() bool {
	return len(p.Answer.GetLostDisks()) == 0 && len(p.Answer.GetMissingNodes()) == 0
}

// losses counts lost messages by one key.
func (s *Console) losses(r *request) error {
	q := r.URL.Query()
	p := lossPage{By: q.Get("by"), Since: q.Get("since")}
	if _, ok := lossKeys[p.By]; !ok {
		p.By = "reason"
	}
	if _, ok := spans[p.Since]; !ok {
		p.Since = "1h"
	}
	var err error
	p.Answer, err = pb.NewLossServiceClient(r.conn).ShowLosses(r.Context(), &pb.ShowLossesRequest{By: lossKeys[p.By], Since: durationpb.New(spans[p.Since])})
	if err != nil {
		return err
	}
	s.render(r, http.StatusOK, "losses", "Losses", p)
	return nil
}

// lossesOf returns how many messages a client has lost within a day, by reason.
func (r *request) lossesOf(mountpoint, id string) (*pb.ShowLossesResponse, error) {
	return pb.NewLossServiceClient(r.conn).ShowLosses(r.Context(), &pb.ShowLossesRequest{
		By: pb.LossKey_LOSS_KEY_REASON, ClientId: id, Mountpoint: mountpoint, Since: durationpb.New(24 * time.Hour),
	})
}

// words writes a reason such as queue_full for people.
func words(reason string) string { return strings.ReplaceAll(cmp.Or(reason, "unknown"), "_", " ") }
