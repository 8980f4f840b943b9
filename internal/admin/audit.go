package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/audit"
	"github.com/mqadmin/mqadmin/internal/base/redact"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/config"
)

type auditService struct {
	pb.UnsafeAuditServiceServer // a new method must not compile until written
	s                           *Server
}

// Limits of one read of the audit log.
const (
	defaultAuditLimit = 100
	maxAuditLimit     = 100_000
	batchEntries      = 64
)

func (a auditService) ShowAudit(req *pb.ShowAuditRequest, stream grpc.ServerStreamingServer[pb.ShowAuditResponse]) error {
	if a.s.cfg.Audit == nil {
		return apierror.New(pb.ErrorReason_ERROR_REASON_AUDIT_OFF, "the audit log is disabled on this node", "setting", "log.audit")
	}
	q := audit.Query{Limit: int(req.GetLimit()), Caller: req.GetCaller(), Method: req.GetMethod(), Arguments: req.GetArguments(), Failed: req.GetFailed()}
	if q.Limit == 0 {
		q.Limit = defaultAuditLimit
	}
	if q.Limit > maxAuditLimit {
		return apierror.New(pb.ErrorReason_ERROR_REASON_INVALID_ARGUMENT, "the limit must be at most 100000", "argument", "limit")
	}
	if req.GetSince() != nil {
		q.Since = req.GetSince().AsTime()
	}
	if req.GetUntil() != nil {
		q.Until = req.GetUntil().AsTime()
	}
	entries, err := a.s.cfg.Audit.Read(q)
	if err != nil {
		return err
	}
	for len(entries) > 0 {
		n := min(batchEntries, len(entries))
		resp := &pb.ShowAuditResponse{}
		for _, e := range entries[:n] {
			resp.Entries = append(resp.Entries, entryToProto(e))
		}
		if err := stream.Send(resp); err != nil {
			return err
		}
		entries = entries[n:]
	}
	return nil
}

func entryToProto(e audit.Entry) *pb.AuditEntry {
	return &pb.AuditEntry{
		Time: timestamppb.New(e.Time), Node: e.Node, Caller: e.Caller, For: e.For, Remote: e.Remote, Method: e.Method,
		Arguments: e.Arguments, Target: e.Target, Code: e.Code, Error: e.Error, Took: durationpb.New(e.Took),
	}
}

// call is a running call, as the limits and the audit log see it.
type call struct {
	id      Identity
	class   class
	slot    *slot
	method  string
	target  string // the member that was to answer, "" for this one
	request proto.Message
	// response is nil for a stream.
	response any
	start    time.Time
	// group is set when a key with the role worker begins to take the jobs of that group.
	group *atomic.Pointer[string]
}

// audit writes a line for each call: caller, method, arguments, duration and result. Calls that
// only read are logged at debug level, and are not in the audit log unless they were refused. Of
// many refused calls only the first are written, see refusals.
func (s *Server) audit(ctx context.Context, c call, err error) {
	code := status.Code(err)
	if errors.Is(err, context.Canceled) { // gRPC converts this error only when it sends the status
		code = codes.Canceled
	}
	if code == codes.Canceled && isOpenEnded(c.request) {
		code, err = codes.OK, nil
	}
	refused := code == codes.Unauthenticated || code == codes.PermissionDenied
	reads := s.isReadOnly(c.method) && !refused
	isRoutine := reads && isCalledBy(ctx, c.id, ChartRecorder) || !refused && isCalledBy(ctx, c.id, Doctor)
	if isRoutine {
		return
	}
	level := slog.LevelInfo
	if reads {
		level = slog.LevelDebug
	}
	keep := s.cfg.Audit != nil && (!reads || s.cfg.AuditReads)
	if !keep && !refused && !s.cfg.Logger.Enabled(ctx, level) {
		return
	}
	e := audit.Entry{
		Time: time.Now(), Caller: c.id.Name, Method: strings.TrimPrefix(c.method, ownPrefix), Arguments: c.describeArguments(s.cfg.Name),
		Target: c.target, Code: code.String(), Took: time.Since(c.start),
	}
	if c.id.isNode() {
		e.For = incoming(ctx, actorKey)
	}
	if p, ok := peer.FromContext(ctx); ok && p.Addr != nil && p.Addr.Network() == "tcp" {
		e.Remote = p.Addr.String()
	}
	if err != nil {
		e.Error = redact.URLs(status.Convert(err).Message())
	}
	if refused {
		s.auditRefusal(e)
		return
	}
	e = e.Bounded()
	s.logEntry(ctx, level, e)
	if keep {
		s.keepEntry(e)
	}
}

// isReadOnly reports whether a method changes nothing. Three such methods need more than the viewer role.
func (s *Server) isReadOnly(method string) bool {
	switch method {
	case pb.AuditService_ShowAudit_FullMethodName, pb.ApiKeyService_ShowApiKeys_FullMethodName, pb.DoctorService_CheckCluster_FullMethodName:
		return true
	}
	return s.roles[method] == pb.Role_ROLE_VIEWER
}

// ChartRecorder is the caller name under which a broker collects the metrics for its console. These calls repeat every
// few seconds without a user, so they are not audited. No user can have this name, because the names of users begin
// with their kind, such as "key" or "certificate".
const ChartRecorder = "chart recorder"

// Doctor is the caller name under which a broker runs the checks of CheckCluster. They only read, and exchange test messages
// below ProbePrefix, so only CheckCluster itself is audited, as a read.
const Doctor = "doctor"

// isCalledBy reports whether a call comes from the caller with this name, directly or through another node.
func isCalledBy(ctx context.Context, id Identity, name string) bool {
	return id.Name == name || id.isNode() && incoming(ctx, actorKey) == name
}

func (s *Server) logEntry(ctx context.Context, level slog.Level, e audit.Entry) {
	attrs := []slog.Attr{
		slog.String("method", e.Method),
		slog.String("caller", e.Caller),
		slog.String("arguments", e.Arguments),
		slog.Duration("took", e.Took),
		slog.String("code", e.Code),
	}
	for _, a := range []slog.Attr{
		slog.String("for", e.For), slog.String("node", e.Target), slog.String("remote", e.Remote), slog.String("error", e.Error),
	} {
		if a.Value.String() != "" {
			attrs = append(attrs, a)
		}
	}
	s.cfg.Logger.LogAttrs(ctx, level, "admin call", attrs...)
}

func (s *Server) keepEntry(e audit.Entry) {
	e.Node = s.cfg.Name
	if err := s.cfg.Audit.Add(e); err != nil {
		s.unkept.Inc()
		s.cfg.Logger.Error("could not write an admin API call to the audit log", "method", e.Method, "caller", e.Caller, "error", err)
	}
}

// isOpenEnded reports whether a request opens a stream whose normal end is that its caller cancels it.
func isOpenEnded(req proto.Message) bool {
	switch req.(type) {
	case *pb.TraceClientRequest, *pb.TraceTopicRequest, *pb.WatchMessagesRequest, *pb.WatchEventsRequest:
		return true
	}
	return false
}

// describeArguments adds the object of a call if the request does not name it: the node that it is sent to, or the API key, which the
// request may identify only by its secret.
func (c *call) describeArguments(ownNode string) string {
	text := arguments(c.request)
	switch c.request.(type) {
	case *pb.DrainNodeRequest, *pb.CordonNodeRequest, *pb.UncordonNodeRequest, *pb.ReleaseHeldWorkRequest:
		return addArgument(text, "node", cmp.Or(c.target, ownNode))
	}
	resp, ok := c.response.(interface{ GetKey() *pb.ApiKey })
	if !ok || resp.GetKey().GetId() == "" || c.method == pb.IdentityService_ShowIdentity_FullMethodName {
		return text
	}
	return addArgument(text, "key_label", strings.TrimSpace(resp.GetKey().GetId()+" "+resp.GetKey().GetName()))
}

func addArgument(text, name, value string) string {
	fields := map[string]any{}
	_ = json.Unmarshal([]byte(text), &fields) // the new field is worth having without the others
	fields[name] = value
	encoded, _ := json.Marshal(fields) // it has only the types of JSON
	return string(encoded)
}

// AuditLogin writes a login to the console to the audit log. route is the method and path of its request.
func (s *Server) AuditLogin(id Identity, remote, route string) {
	e := audit.Entry{Time: time.Now(), Caller: id.Name, Remote: remote, Method: route, Code: codes.OK.String()}.Bounded()
	s.logEntry(context.Background(), slog.LevelInfo, e)
	if s.cfg.Audit != nil {
		s.keepEntry(e)
	}
}

// arguments returns a request as text for the audit log, without the values of
// fields marked debug_redact.
func arguments(req proto.Message) string {
	if req == nil || !req.ProtoReflect().IsValid() {
		return ""
	}
	clean := proto.Clone(req)
	hideSecrets(clean.ProtoReflect())
	b, err := protojson.Marshal(clean)
	if err != nil {
		return "not printable"
	}
	return string(b)
}

// redacted stands for a secret.
const redacted = "***"

// hideSecrets replaces fields that are marked as secret, at any depth, values of secret settings, and secrets in URLs.
// The value of an unknown setting may be a secret too, behind a mistyped name.
func hideSecrets(m protoreflect.Message) {
	switch x := m.Interface().(type) {
	case *pb.SettingChange:
		x.Key, x.Value = redact.Key(x.GetKey()), redact.URL(x.GetValue())
		if strings.HasSuffix(x.GetKey(), "endpoint") || strings.HasSuffix(x.GetKey(), "url") {
			x.Value = redact.Endpoint(x.GetValue())
		}
		if s, ok := config.Lookup(x.GetKey()); !ok || s.Secret {
			x.Value = redacted
		}
	case *pb.ListenerOption:
		if s, ok := config.Lookup("listener.ssl.default." + x.GetName()); !ok || s.Secret {
			x.Value = redacted
		}
	}
	m.Range(func(fd protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		opts, _ := fd.Options().(*descriptorpb.FieldOptions)
		switch {
		case opts.GetDebugRedact() && fd.Kind() == protoreflect.StringKind && fd.Cardinality() != protoreflect.Repeated:
			m.Set(fd, protoreflect.ValueOfString(redacted))
		case opts.GetDebugRedact():
			m.Clear(fd)
		case fd.IsMap():
		case fd.Kind() == protoreflect.StringKind && !fd.IsList() && fd.Name() == "endpoint":
			m.Set(fd, protoreflect.ValueOfString(redact.Endpoint(v.String())))
		case fd.Kind() == protoreflect.StringKind && !fd.IsList():
			m.Set(fd, protoreflect.ValueOfString(redact.URLs(v.String())))
		case fd.IsList() && fd.Message() != nil:
			for i := range v.List().Len() {
				hideSecrets(v.List().Get(i).Message())
			}
		case fd.Message() != nil:
			hideSecrets(v.Message())
		}
		return true
	})
}
