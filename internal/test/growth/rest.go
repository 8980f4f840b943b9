package growth

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"mime/multipart"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/rest"
)

// restPageRows is the size of the pages in which the benchmark reads a list. It is the default of the API.
const restPageRows = 100

var errNoRoute = errors.New("the call has no REST route")

// restConn makes the calls of the admin API as REST requests. The rows for REST therefore follow from the commands.
type restConn struct {
	address    string
	received   atomic.Int64
	lacksRoute atomic.Bool
}

// Invoke implements grpc.ClientConnInterface.
func (c *restConn) Invoke(ctx context.Context, method string, args, reply any, _ ...grpc.CallOption) error {
	route, ok := findRoute(method)
	if !ok {
		c.lacksRoute.Store(true)
		return errNoRoute
	}
	req, err := c.newRequest(ctx, route, proto.Clone(args.(proto.Message)).ProtoReflect())
	if err != nil {
		return err
	}
	body, err := fetch(req)
	if c.received.Add(int64(len(body))); err != nil {
		return err
	}
	return protojson.Unmarshal(body, reply.(proto.Message))
}

// findRoute ignores the prefix with which a client keeps older nodes from serving a call.
func findRoute(method string) (rest.Route, bool) {
	for _, r := range rest.Routes() {
		if strings.HasSuffix(method, string(r.Call.Parent().FullName())+"/"+string(r.Call.Name())) {
			return r, true
		}
	}
	return rest.Route{}, false
}

// newRequest consumes m.
func (c *restConn) newRequest(ctx context.Context, route rest.Route, m protoreflect.Message) (*http.Request, error) {
	path, fields := route.Path, m.Descriptor().Fields()
	for _, name := range route.Fields {
		fd := fields.ByName(protoreflect.Name(name))
		path = strings.Replace(path, "{"+name+"}", url.PathEscape(m.Get(fd).String()), 1)
		m.Clear(fd)
	}
	if fd := fields.ByName("limit"); fd != nil && fields.ByName("page_token") != nil && m.Get(fd).Uint() > restPageRows {
		m.Set(fd, protoreflect.ValueOfUint32(restPageRows))
	}
	var body []byte
	var err error
	contentType := "application/json"
	switch {
	case route.Call.IsStreamingClient():
		body, contentType, err = takeFiles(m)
	case route.Method == http.MethodPost:
		body, err = protojson.Marshal(m.Interface())
		m = m.New()
	}
	if err != nil {
		return nil, err
	}
	req, err := http.NewRequestWithContext(ctx, route.Method, "http://"+c.address+rest.Prefix+path+"?"+formatQuery(m), bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", contentType)
	md, _ := metadata.FromOutgoingContext(ctx)
	for _, node := range md.Get(rest.NodeHeader) {
		req.Header.Set(rest.NodeHeader, node)
	}
	return req, nil
}

// takeFiles moves the bytes fields of a request into a form.
func takeFiles(m protoreflect.Message) (body []byte, contentType string, _ error) {
	var b bytes.Buffer
	form := multipart.NewWriter(&b)
	for fd, v := range m.Range {
		if fd.Kind() == protoreflect.BytesKind {
			if err := form.WriteField(string(fd.Name()), string(v.Bytes())); err != nil {
				return nil, "", err
			}
			m.Clear(fd)
		}
	}
	err := form.Close()
	return b.Bytes(), form.FormDataContentType(), err
}

func formatQuery(m protoreflect.Message) string {
	query := url.Values{}
	for fd, v := range m.Range {
		if !fd.IsList() {
			query.Set(string(fd.Name()), formatValue(fd, v))
			continue
		}
		for i := range v.List().Len() {
			query.Add(string(fd.Name()), formatValue(fd, v.List().Get(i)))
		}
	}
	return query.Encode()
}

func formatValue(fd protoreflect.FieldDescriptor, v protoreflect.Value) string {
	if fd.Enum() != nil {
		return string(fd.Enum().Values().ByNumber(v.Enum()).Name())
	}
	if fd.Message() == nil {
		return v.String()
	}
	switch m := v.Message().Interface().(type) {
	case *pb.Filter:
		return m.GetField() + map[pb.Filter_Operator]string{
			pb.Filter_OPERATOR_EQUAL: "=", pb.Filter_OPERATOR_NOT_EQUAL: "!=", pb.Filter_OPERATOR_MATCH: "=~", pb.Filter_OPERATOR_NOT_MATCH: "!~",
			pb.Filter_OPERATOR_LESS: "<", pb.Filter_OPERATOR_LESS_OR_EQUAL: "<=", pb.Filter_OPERATOR_GREATER: ">", pb.Filter_OPERATOR_GREATER_OR_EQUAL: ">=",
		}[m.GetOperator()] + m.GetValue()
	case *pb.Order:
		if m.GetDescending() {
			return "-" + m.GetField()
		}
		return m.GetField()
	default: // a time or a duration
		return strings.Trim(protojson.Format(m), `"`)
	}
}

// NewStream implements grpc.ClientConnInterface.
func (c *restConn) NewStream(ctx context.Context, _ *grpc.StreamDesc, method string, _ ...grpc.CallOption) (grpc.ClientStream, error) {
	return &restStream{invoke: func(req, reply any) error { return c.Invoke(ctx, method, req, reply) }}, nil
}

// restStream merges its requests into one, and has one response. The commands use no other methods of a stream.
type restStream struct {
	grpc.ClientStream
	invoke      func(req, reply any) error
	request     proto.Message
	hasAnswered bool
}

// SendMsg implements grpc.ClientStream. It joins the parts of each file.
func (s *restStream) SendMsg(m any) error {
	part, ok := m.(proto.Message)
	if !ok {
		return fmt.Errorf("a request of the type %T cannot be sent", m)
	}
	if s.request == nil {
		s.request = part.ProtoReflect().New().Interface()
	}
	whole := s.request.ProtoReflect()
	for fd, v := range part.ProtoReflect().Range {
		if fd.Kind() == protoreflect.BytesKind {
			v = protoreflect.ValueOfBytes(append(whole.Get(fd).Bytes(), v.Bytes()...))
		}
		whole.Set(fd, v)
	}
	return nil
}

// CloseSend implements grpc.ClientStream.
func (*restStream) CloseSend() error { return nil }

// RecvMsg implements grpc.ClientStream.
func (s *restStream) RecvMsg(m any) error {
	if s.hasAnswered {
		return io.EOF
	}
	s.hasAnswered = true
	return s.invoke(s.request, m)
}
