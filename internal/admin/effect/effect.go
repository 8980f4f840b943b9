// Package effect reads from the responses of the admin API what a call has changed, and puts that into words.
package effect

import (
	"context"
	"maps"
	"slices"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/groupstats"
	"github.com/mqadmin/mqadmin/internal/base/human"
)

// Describe returns a sentence such as "1 listener was stopped; 2 connections were closed", or "" if all counts are 0.
// A key is a regular plural followed by a participle, such as listeners_stopped.
func Describe(counts map[string]uint64, isDryRun bool) string {
	one, many := " was ", " were "
	if isDryRun {
		one, many = " would be ", " would be "
	}
	var clauses []string
	for _, key := range slices.Sorted(maps.Keys(counts)) {
		if counts[key] == 0 {
			continue
		}
		words := strings.Split(key, "_")
		things, done := strings.Join(words[:len(words)-1], " "), words[len(words)-1]
		clauses = append(clauses, human.CountAs(counts[key], strings.TrimSuffix(things, "s")+one, things+many)+done)
	}
	return strings.Join(clauses, "; ")
}

// Report has the changes of one or more calls.
type Report struct {
	// Counts is nil if the calls are not of a kind that changes something.
	Counts   map[string]uint64
	IsDryRun bool
	Warnings []string
	// Failures name the nodes on which the change is incomplete.
	Failures []*pb.NodeFailure
}

// Read returns the report of one response, which may be a Report itself.
func Read(response any) (r Report) {
	r.Add(response)
	return r
}

// Add adds the changes of a response.
func (r *Report) Add(response any) {
	if x, ok := response.(interface{ GetEffect() *pb.Effect }); ok {
		r.count(x.GetEffect().GetCounts())
		r.Warn(x.GetEffect().GetWarnings()...)
		r.IsDryRun = x.GetEffect().GetDryRun()
	}
	switch x := response.(type) {
	case Report:
		*r = x
	case interface{ GetReport() *pb.ChangeReport }:
		r.addAccounts(x.GetReport())
	case interface {
		GetNodes() []*pb.NodeSettingsChanged
	}:
		r.addSettings(x.GetNodes())
		return // its failures repeat those of the nodes
	case *pb.AddBanResponse:
		r.Warn(x.GetWarnings()...)
	case *pb.DisconnectSessionResponse:
		r.count(map[string]uint64{
			"connections_closed": oneIf(x.GetDisconnected()), "sessions_deleted": oneIf(x.GetCleaned()), "messages_deleted": x.GetDeletedMessages(),
		})
		if x.GetDeletedJobs() > 0 {
			r.Warn(groupstats.DescribeLastMember(x.GetDeletedJobs()))
		}
	case *pb.CopyHistoryResult:
		for _, node := range x.GetTakenOverNodes() {
			r.Warn(DescribeTakenOver(node))
		}
	case *pb.PurgeQueueResponse:
		r.count(map[string]uint64{"messages_deleted": x.GetDeleted()})
	case *pb.DeleteRetainedResponse:
		r.count(map[string]uint64{"retained_messages_deleted": x.GetDeleted()})
	case *pb.PublishMessageResponse:
		r.count(map[string]uint64{"messages_published": 1})
	case *pb.StopTracesResponse:
		r.count(map[string]uint64{"traces_stopped": uint64(x.GetStopped())})
	case *pb.DrainResult:
		r.count(map[string]uint64{"nodes_drained": oneIf(x.GetChanged()), "connections_closed": x.GetDisconnected()})
	case *pb.UncordonNodeResponse:
		r.count(map[string]uint64{"nodes_uncordoned": oneIf(x.GetChanged())})
	}
	if x, ok := response.(interface{ GetFailures() []*pb.NodeFailure }); ok && r.Counts != nil {
		r.Failures = append(r.Failures, x.GetFailures()...)
	}
}

// DescribeTakenOver says how a call has read the history of a node that is down.
func DescribeTakenOver(node string) string {
	return node + " is down, so its part of the history was read from its second copy"
}

// Warn adds the texts that are new and not empty.
func (r *Report) Warn(texts ...string) {
	for _, text := range texts {
		if text != "" && !slices.Contains(r.Warnings, text) {
			r.Warnings = append(r.Warnings, text)
		}
	}
}

func (r *Report) count(counts map[string]uint64) {
	if r.Counts == nil {
		r.Counts = map[string]uint64{}
	}
	for key, n := range counts {
		r.Counts[key] += n
	}
}

func (r *Report) addAccounts(report *pb.ChangeReport) {
	for things, c := range map[string]*pb.ChangeCount{"users": report.GetUsers(), "rules": report.GetRules()} {
		r.count(map[string]uint64{
			things + "_added": uint64(c.GetAdded()), things + "_updated": uint64(c.GetUpdated()), things + "_deleted": uint64(c.GetDeleted()),
		})
	}
	r.Warn(report.GetWarnings()...)
}

// addSettings counts each setting once, on however many nodes it has changed.
func (r *Report) addSettings(nodes []*pb.NodeSettingsChanged) {
	changed := map[string]bool{}
	for _, n := range nodes {
		switch {
		case n.GetUnreachable():
			r.Warn(n.GetNode() + " is unreachable and will apply the change when it returns")
		case n.GetError() != "":
			r.Failures = append(r.Failures, &pb.NodeFailure{Node: n.GetNode(), Message: n.GetError()})
		}
		for _, c := range n.GetChanges() {
			if r.Warn(c.GetWarning(), c.GetCaution()); !c.GetUnchanged() {
				changed[c.GetKey()] = true
			}
		}
	}
	r.count(map[string]uint64{"settings_changed": uint64(len(changed))})
}

func oneIf(condition bool) uint64 {
	if condition {
		return 1
	}
	return 0
}

// WithDryRun returns a connection that turns every request that can be a dry run into one, so that a caller cannot forget to ask for that.
func WithDryRun(conn grpc.ClientConnInterface) grpc.ClientConnInterface { return dryRunConn{conn} }

type dryRunConn struct{ grpc.ClientConnInterface }

// Invoke implements grpc.ClientConnInterface.
func (c dryRunConn) Invoke(ctx context.Context, method string, req, resp any, opts ...grpc.CallOption) error {
	return c.ClientConnInterface.Invoke(ctx, method, SetDryRun(req), resp, opts...)
}

// NewStream implements grpc.ClientConnInterface.
func (c dryRunConn) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	stream, err := c.ClientConnInterface.NewStream(ctx, desc, method, opts...)
	if err != nil {
		return nil, err
	}
	return dryRunStream{stream}, nil
}

type dryRunStream struct{ grpc.ClientStream }

// SendMsg implements grpc.ClientStream.
func (s dryRunStream) SendMsg(req any) error { return s.ClientStream.SendMsg(SetDryRun(req)) }

// DryRunField returns the field that makes a request a dry run, or nil if it has none.
func DryRunField(request protoreflect.MessageDescriptor) protoreflect.FieldDescriptor {
	if field := request.Fields().ByName("dry_run"); field != nil {
		return field
	}
	return request.Fields().ByName("validate_only")
}

// SetDryRun turns a request into a dry run if it can be one, and returns it.
func SetDryRun(req any) any {
	if m, ok := req.(proto.Message); ok {
		if field := DryRunField(m.ProtoReflect().Descriptor()); field != nil {
			m.ProtoReflect().Set(field, protoreflect.ValueOfBool(true))
		}
	}
	return req
}
