package admin

import (
	"context"
	"strconv"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/effect"
)

// counts are the numbers of an Effect, by keys such as listeners_stopped.
type counts map[string]int

// newEffect reports the changes of a call. It leaves out the counts that are 0.
func newEffect(req interface{ GetDryRun() bool }, c counts) *pb.Effect {
	e := &pb.Effect{DryRun: req.GetDryRun(), Counts: map[string]uint64{}}
	for key, n := range c {
		if n > 0 {
			e.Changed, e.Counts[key] = true, uint64(n)
		}
	}
	return e
}

// oneIf returns the count of a change to a single thing.
func oneIf(changed bool) int {
	if changed {
		return 1
	}
	return 0
}

// choose returns the function that only checks in a dry run, and otherwise the one that makes the change.
func choose[F any](dryRun bool, check, change F) F {
	if dryRun {
		return check
	}
	return change
}

// Ceilings keep a call from doing more than its caller has announced to a person.

// ceilingKey is the metadata key of WithCeilings.
const ceilingKey = "mqadmin-at-most"

// AboveCeiling is the status of a call that is refused because of WithCeilings.
const AboveCeiling = codes.OutOfRange

// WithCeilings makes the unary calls of a context fail if they would change more than some numbers. Each ceiling has a key of
// effect.Report and a number, as in jobs_deleted=47.
func WithCeilings(ctx context.Context, ceilings ...string) context.Context {
	for _, c := range ceilings {
		ctx = metadata.AppendToOutgoingContext(ctx, ceilingKey, c)
	}
	return ctx
}

// checkCeilings makes a dry run of a request if its caller has set ceilings.
func checkCeilings(ctx context.Context, req proto.Message, serve grpc.UnaryHandler) error {
	ceilings := metadata.ValueFromIncomingContext(ctx, ceilingKey)
	if ceilings == nil {
		return nil
	}
	if effect.DryRunField(req.ProtoReflect().Descriptor()) == nil {
		return invalidArgument(ceilingKey, "this call has no dry run, so it cannot have a ceiling")
	}
	preview, err := serve(ctx, effect.SetDryRun(proto.Clone(req)))
	if err != nil {
		return err
	}
	report := effect.Read(preview)
	for _, c := range ceilings {
		key, text, _ := strings.Cut(c, "=")
		limit, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			return invalidArgument(ceilingKey, "a ceiling must have the form jobs_deleted=47")
		}
		if report.Counts[key] > limit {
			text := effect.Describe(report.Counts, true) + ", which is more than was announced"
			return status.Error(AboveCeiling, strings.Join(append([]string{text}, report.Warnings...), "; "))
		}
	}
	return nil
}

// describeUnreached returns a warning with the members on which a change of access has no effect yet, if there are any.
func (s *Server) describeUnreached() []string {
	view := s.cfg.Cluster.Show()
	var names []string
	for _, m := range view.GetMembers() {
		if m.GetNode() != view.GetNode() && (!m.GetRunning() || !view.GetHasQuorum()) {
			names = append(names, m.GetNode())
		}
	}
	if names == nil {
		return nil
	}
	return []string{"the change has not reached " + strings.Join(names, ", ") + "; it takes effect there when the nodes are connected again"}
}

// warnInEffect adds the warning of describeUnreached to the effect of a change.
func (s *Server) warnInEffect(e *pb.Effect) *pb.Effect {
	if !e.GetDryRun() {
		e.Warnings = append(e.Warnings, s.describeUnreached()...)
	}
	return e
}

// warnInReport is warnInEffect for a report, which may be nil.
func (s *Server) warnInReport(r *pb.ChangeReport) *pb.ChangeReport {
	if r.GetChanged() && !r.GetDryRun() {
		r.Warnings = append(r.Warnings, s.describeUnreached()...)
	}
	return r
}

// mayLackChanges reports whether a majority may be committing changes without this node.
func (s *Server) mayLackChanges() bool {
	view := s.cfg.Cluster.Show()
	return !view.GetHasQuorum() && len(view.GetMembers()) > 2
}
