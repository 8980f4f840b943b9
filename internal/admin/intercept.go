package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/mqadmin/mqadmin/api/client"
	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/query"
	"github.com/mqadmin/mqadmin/internal/base/callheader"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
)

// ownPrefix begins the full name of every method of this API.
const ownPrefix = "/mqadmin.v1."

// actorKey carries the first caller's name when one member asks another.
const actorKey = "mqadmin-actor"

// listMethods returns the methods of this API by their full names.
func listMethods() map[string]protoreflect.MethodDescriptor {
	methods := map[string]protoreflect.MethodDescriptor{}
	protoregistry.GlobalFiles.RangeFilesByPackage("mqadmin.v1", func(fd protoreflect.FileDescriptor) bool {
		for i := range fd.Services().Len() {
			sd := fd.Services().Get(i)
			for j := range sd.Methods().Len() {
				md := sd.Methods().Get(j)
				methods[fmt.Sprintf("/%s/%s", sd.FullName(), md.Name())] = md
			}
		}
		return true
	})
	return methods
}

// methodRoles reads the role of every method from its option.
func methodRoles() map[string]pb.Role {
	roles := map[string]pb.Role{}
	for name, md := range listMethods() {
		roles[name], _ = proto.GetExtension(md.Options(), pb.E_Role).(pb.Role)
	}
	for _, version := range []string{"v1", "v1alpha"} { // the descriptors, as a call like any other
		roles["/grpc.reflection."+version+".ServerReflection/ServerReflectionInfo"] = pb.Role_ROLE_VIEWER
	}
	return roles
}

// authorize identifies the caller and compares the roles. A method without a role is refused to all
// callers.
func (s *Server) authorize(ctx context.Context, method string) (Identity, error) {
	id, err := s.identity(ctx)
	if err != nil {
		return id, err
	}
	need := s.roles[method]
	if id.IsWorker() && mayWorkerCall(method) {
		return id, nil
	}
	if need == pb.Role_ROLE_UNSPECIFIED || id.Role < need {
		return id, apierror.New(pb.ErrorReason_ERROR_REASON_ROLE_TOO_LOW,
			fmt.Sprintf("%s has the role %s, but this call requires %s", id.Name, id.nameRole(), roleName(need))+id.explainRole(),
			"role", id.nameRole(), "required_role", roleName(need))
	}
	return id, nil
}

func roleName(r pb.Role) string {
	if r == pb.Role_ROLE_UNSPECIFIED {
		return "none"
	}
	return strings.ToLower(strings.TrimPrefix(r.String(), "ROLE_"))
}

func (s *Server) interceptUnary(ctx context.Context, req any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
	method := ownName(info.FullMethod)
	if !strings.HasPrefix(method, ownPrefix) {
		return next(ctx, req)
	}
	if _, ok := ctx.Deadline(); !ok && !waitsForRoom(method) {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, s.cfg.CallTimeout)
		defer cancel()
	}
	defer s.unary.Since(time.Now())
	var resp any
	m, _ := req.(proto.Message)
	err := s.runCall(ctx, method, func() proto.Message { return m }, func(ctx context.Context, c *call) (err error) {
		if err := refuseUnknownFields(m.ProtoReflect()); err != nil {
			return err
		}
		if err := s.admitRequest(ctx, c, m); err != nil {
			return err
		}
		if method == pb.IdentityService_ShowIdentity_FullMethodName {
			c.target = "" // another node would see this node as the caller
		}
		if stop, ok := req.(*pb.StopNodeRequest); ok && c.target != "" {
			resp, err = s.forwardStop(ctx, c.target, method, stop)
			return err
		}
		serve := next
		if c.target != "" {
			serve = func(ctx context.Context, req any) (any, error) { return s.forwardUnary(ctx, c.target, method, req) }
		}
		if err := checkCeilings(ctx, m, serve); err != nil {
			return err
		}
		resp, err = serve(ctx, req)
		c.response = resp
		return err
	})
	return resp, err
}

func (s *Server) interceptStream(srv any, ss grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) error {
	method := ownName(info.FullMethod)
	if !strings.HasPrefix(method, ownPrefix) && s.roles[method] == pb.Role_ROLE_UNSPECIFIED {
		return next(srv, ss)
	}
	defer s.streams.Since(time.Now())
	w := &watchedStream{ServerStream: ss}
	return s.runCall(ss.Context(), method, func() proto.Message { return w.request }, func(ctx context.Context, c *call) (err error) {
		w.garbage = limitsOf(ctx).Garbage
		ctx, cancel := context.WithCancelCause(ctx)
		defer cancel(nil)
		w.onRequest = func(req proto.Message) error {
			if isEndless(req) {
				stop := context.AfterFunc(s.stopping, func() { cancel(errStopping) })
				context.AfterFunc(ctx, func() { stop() })
			}
			return s.admitRequest(ctx, c, req)
		}
		defer func() {
			if errors.Is(context.Cause(ctx), errStopping) {
				err = errStopping
			}
		}()
		serve := func(ctx context.Context) error {
			if w.ctx = ctx; c.target != "" {
				return s.forwardStream(ctx, c.target, method, w)
			}
			return next(srv, w)
		}
		if !c.endsWithCredentials() {
			return serve(ctx)
		}
		w.beforeSend = func() error { return s.verifyCaller(c) }
		return s.runWhileCallerIsValid(ctx, c, serve)
	})
}

// watchedStream remembers the request for the audit line and carries a context
// of its own.
type watchedStream struct {
	grpc.ServerStream
	ctx     context.Context //nolint:containedctx // streams keep their context
	request proto.Message
	garbage *query.GarbageLimiter // nil is no limit
	// onRequest and beforeSend may end the stream with an error. Both are optional.
	onRequest  func(proto.Message) error
	beforeSend func() error
}

func (w *watchedStream) Context() context.Context { return w.ctx }

func (w *watchedStream) RecvMsg(m any) error {
	err := w.ServerStream.RecvMsg(m)
	p, ok := m.(proto.Message)
	if err != nil || !ok {
		return err
	}
	isFirst := w.request == nil
	if isFirst {
		w.request = p
	}
	if err := refuseUnknownFields(p.ProtoReflect()); err != nil || !isFirst || w.onRequest == nil {
		return err
	}
	return w.onRequest(p)
}

func (w *watchedStream) SendMsg(m any) error {
	if err := w.limitGarbage(m); err != nil {
		return err
	}
	if w.beforeSend != nil {
		if err := w.beforeSend(); err != nil {
			return err
		}
	}
	return w.ServerStream.SendMsg(m)
}

// runCall is the chain around every call: authorize, find the member that shall
// answer ("" is this one), recover, map the error, audit.
func (s *Server) runCall(ctx context.Context, method string, request func() proto.Message, do func(context.Context, *call) error) error {
	c := call{method: method, start: time.Now(), group: new(atomic.Pointer[string])}
	s.calls.Inc()
	var err error
	if c.id, err = s.authorize(ctx, method); err != nil {
		s.refused.Inc()
	} else {
		err = s.performCall(ctx, &c, do)
	}
	err = toStatus(err)
	if err != nil {
		s.failed.Inc()
	}
	c.request = request()
	s.audit(ctx, c, err)
	return err
}

// performCall runs a call that is allowed, when there is a place for it.
func (s *Server) performCall(ctx context.Context, c *call, do func(context.Context, *call) error) (err error) {
	c.class = classOf(ctx, c.id)
	if c.slot, err = s.acquireSlot(ctx, c.class); err != nil {
		return err
	}
	defer c.slot.release()
	if err := s.verifyCaller(c); err != nil { // the call may have waited for long
		return err
	}
	if err := checkNodeName(ctx); err != nil && s.roles[c.method] > pb.Role_ROLE_VIEWER {
		return err
	}
	if c.target, err = s.targetNode(ctx, c.id); err != nil {
		return err
	}
	return s.recoverPanic(s.withLimits(withOrigin(ctx, c), c.class), c.method, func(ctx context.Context) error { return do(ctx, c) })
}

// recoverPanic turns a panic into an error of this one call.
func (s *Server) recoverPanic(ctx context.Context, method string, call func(context.Context) error) (err error) {
	defer func() {
		if r := recover(); r != nil {
			s.cfg.Logger.Error("panic in an admin call", "method", method, "panic", r, "stack", string(debug.Stack()))
			err = apierror.New(pb.ErrorReason_ERROR_REASON_INTERNAL, "internal error; see the broker's log for details")
		}
	}()
	return call(ctx)
}

// withOrigin passes the name, class and options of the first caller on to the calls that this one makes
// to other members. Members are trusted to name the caller that they act for.
func withOrigin(ctx context.Context, c *call) context.Context {
	name := c.id.Name
	if c.id.isNode() {
		name = cmp.Or(incoming(ctx, actorKey), name)
	}
	if strings.ContainsFunc(name, func(r rune) bool { return r < ' ' || r > '~' }) { // gRPC would refuse the header
		name = strconv.QuoteToASCII(name)
	}
	return metadata.AppendToOutgoingContext(ctx, actorKey, name, classKey, string(c.class), callheader.Preview, incoming(ctx, callheader.Preview))
}

// incoming returns a value of the metadata that the caller has sent.
func incoming(ctx context.Context, key string) string {
	return strings.Join(metadata.ValueFromIncomingContext(ctx, key), "")
}

// origin returns a value that withOrigin has set.
func origin(ctx context.Context, key string) string {
	md, _ := metadata.FromOutgoingContext(ctx)
	if values := md.Get(key); len(values) > 0 {
		return values[0]
	}
	return ""
}

// The code below keeps a node from carrying out a request of which it would ignore a part.

// refuseUnknownFields returns an error if a request, or a message in it, has a field of a later release.
func refuseUnknownFields(m protoreflect.Message) error {
	if unknown := m.GetUnknown(); len(unknown) > 0 {
		number, _, _ := protowire.ConsumeTag(unknown)
		return status.Errorf(codes.Unimplemented,
			"the broker's version is too old for an argument of this command (field %d of %s); upgrade all nodes first", number, m.Descriptor().Name())
	}
	for field, value := range m.Range {
		if err := refuseUnknownFieldsIn(field, value); err != nil {
			return err
		}
	}
	return nil
}

func refuseUnknownFieldsIn(field protoreflect.FieldDescriptor, value protoreflect.Value) (err error) {
	switch {
	case field.Message() == nil, field.IsMap(): // the maps of requests have no messages
	case field.IsList():
		for i, list := 0, value.List(); err == nil && i < list.Len(); i++ {
			err = refuseUnknownFields(list.Get(i).Message())
		}
	default:
		err = refuseUnknownFields(value.Message())
	}
	return err
}

// guardPrefixes precede the names under which clients send their changes, so that a broker that would ignore a field refuses them.
var guardPrefixes = []string{client.Revision5Prefix, client.Revision6Prefix}

// guardedNames registers each service under its own name and with each of guardPrefixes.
type guardedNames struct{ grpc.ServiceRegistrar }

// RegisterService implements grpc.ServiceRegistrar.
func (r guardedNames) RegisterService(desc *grpc.ServiceDesc, service any) {
	r.ServiceRegistrar.RegisterService(desc, service)
	for _, prefix := range guardPrefixes {
		guarded := *desc
		guarded.ServiceName = prefix + desc.ServiceName
		r.ServiceRegistrar.RegisterService(&guarded, service)
	}
}

// ownName returns the name under which a method has its role and its entries in the audit log.
func ownName(method string) string {
	for _, prefix := range guardPrefixes {
		if rest, ok := strings.CutPrefix(method, "/"+prefix); ok {
			return "/" + rest
		}
	}
	return method
}

// describedServices hides the guarded names from reflection, because they have no descriptors.
type describedServices struct{ *grpc.Server }

// GetServiceInfo implements reflection.ServiceInfoProvider.
func (s describedServices) GetServiceInfo() map[string]grpc.ServiceInfo {
	services := s.Server.GetServiceInfo()
	for name := range services {
		if ownName("/"+name) != "/"+name {
			delete(services, name)
		}
	}
	return services
}
