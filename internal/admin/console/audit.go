package console

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// auditPage has the administrative actions.
type auditPage struct {
	Caller, Method string
	Failed         bool
	Entries        []*pb.AuditEntry
	Missing        []answer[[]*pb.AuditEntry]
}

// auditRows is how many entries the page has.
const auditRows = 100

// audit shows the newest entries of all members.
func (s *Console) audit(r *request) error {
	q := r.URL.Query()
	p := auditPage{Caller: q.Get("caller"), Method: q.Get("method"), Failed: q.Get("failed") != ""}
	_, running, err := r.showCluster()
	if err != nil {
		return err
	}
	answers := askAll(r.Context(), running, func(ctx context.Context, _ string) ([]*pb.AuditEntry, error) {
		stream, err := pb.NewAuditServiceClient(r.conn).ShowAudit(ctx, &pb.ShowAuditRequest{Limit: auditRows, Caller: p.Caller, Method: p.Method, Failed: p.Failed})
		var entries []*pb.AuditEntry
		err = receiveAll(stream, err, func(resp *pb.ShowAuditResponse) { entries = append(entries, resp.GetEntries()...) })
		return entries, err
	})
	for _, a := range answers {
		if status.Code(a.Err) == codes.PermissionDenied {
			return a.Err
		}
		if a.Err != nil {
			p.Missing = append(p.Missing, a)
		}
		p.Entries = append(p.Entries, a.Value...)
	}
	slices.SortStableFunc(p.Entries, func(a, b *pb.AuditEntry) int { return b.GetTime().AsTime().Compare(a.GetTime().AsTime()) })
	p.Entries = p.Entries[:min(len(p.Entries), auditRows)]
	s.render(r, http.StatusOK, "audit", "Audit log", p)
	return nil
}

// shortMethod is a method without its service's suffix: Session.DisconnectSession.
func shortMethod(m string) string { return strings.Replace(m, "Service/", ".", 1) }
