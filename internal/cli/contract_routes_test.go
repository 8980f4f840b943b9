package cli

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/mqadmin/mqadmin/internal/admin/effect"
	"github.com/mqadmin/mqadmin/internal/admin/rest"
	"github.com/mqadmin/mqadmin/internal/cli/command"
)

// spyConn keeps the last request of each type. It gives the REST routes requests that would change something.
type spyConn struct {
	grpc.ClientConnInterface
	requests *sync.Map
}

type spyStream struct {
	grpc.ClientStream
	conn spyConn
}

func (c spyConn) keep(req any) any {
	m := proto.Clone(req.(proto.Message))
	c.requests.Store(proto.MessageName(m), m)
	return req
}

func (c spyConn) Invoke(ctx context.Context, method string, req, resp any, opts ...grpc.CallOption) error {
	return c.ClientConnInterface.Invoke(ctx, method, c.keep(req), resp, opts...)
}

func (c spyConn) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	stream, err := c.ClientConnInterface.NewStream(ctx, desc, method, opts...)
	return spyStream{stream, c}, err
}

func (s spyStream) SendMsg(req any) error { return s.ClientStream.SendMsg(s.conn.keep(req)) }

// checkRouteSlips sends the requests of the case's command to the REST API, each time with one slip.
func (r contractRun) checkRouteSlips() {
	words, cmd := r.findCommand()
	var requests sync.Map
	var factory *command.Factory
	r.executeWords(append(words, "--dry-run"), r.stdin, func(f *command.Factory) {
		dial := f.Dial
		factory, f.Dial = f, func(ctx context.Context) (grpc.ClientConnInterface, error) {
			conn, err := dial(ctx)
			return spyConn{conn, &requests}, err
		}
	})
	for _, route := range rest.Routes() {
		req, ok := requests.Load(route.Call.Input().FullName())
		if !ok || !isChanging(route) {
			continue
		}
		r.walkedRoutes[route.Call.FullName()] = true
		call := restCall{Route: route, cluster: r.contractCluster, base: r.restURLs[cmp.Or(factory.Socket, r.nodes[0].socket())], nodes: strings.Fields(factory.Node)}
		text, err := protojson.MarshalOptions{UseProtoNames: true}.Marshal(req.(proto.Message))
		r.check(errors.Join(err, json.Unmarshal(text, &call.fields)))
		if code, answer := call.send(""); code != http.StatusOK {
			r.t.Errorf("expected the dry run without a slip to succeed: %s", answer)
		}
		delete(call.fields, string(effect.DryRunField(route.Call.Input()).Name()))
		call.checkSlips(selectsExisting(cmd))
	}
}

// checkReservationSlips walks the route of `node safe-to-stop --reserve`, whose dry run is the command without that flag.
func (c *contractCluster) checkReservationSlips() {
	routes := rest.Routes()
	route := routes[slices.IndexFunc(routes, func(r rest.Route) bool { return r.Call.Name() == "ReserveStop" })]
	c.walkedRoutes[route.Call.FullName()] = true
	call := restCall{Route: route, cluster: c, base: c.restURLs[c.nodes[0].socket()], fields: map[string]any{}}
	if code, answer := call.with("dry_run", true).send(""); code != http.StatusOK {
		c.t.Errorf("expected the dry run without a slip to succeed: %s", answer)
	}
	call.with("time_limit", "-1s").expectRefusal("")
	call.checkSlips(false)
}

func (c *contractCluster) checkAllRoutesWereWalked() {
	for _, route := range rest.Routes() {
		if isChanging(route) && !c.walkedRoutes[route.Call.FullName()] {
			c.t.Errorf("no dry run of contractCases calls %s", route.Call.Name())
		}
	}
}

// restCall is a request to a route.
type restCall struct {
	rest.Route
	cluster *contractCluster
	base    string
	nodes   []string // the values of the node header
	fields  map[string]any
}

func (c restCall) checkSlips(selectsExisting bool) {
	for _, nodes := range [][]string{{""}, {"n1@127.0.0.1", ""}, {"n1@127.0.0.1", "n2@127.0.0.1"}, {"unknown@127.0.0.1"}} {
		slip := c
		slip.nodes = nodes
		slip.expectRefusal("")
	}
	c.expectRefusal("unknown=1")
	for i := range c.Call.Input().Fields().Len() {
		field := c.Call.Input().Fields().Get(i)
		name := string(field.Name())
		_, isSet := c.fields[name]
		switch {
		case name == "filters":
			for _, operator := range []string{"=", "!=", "=~", "!~", ">", ">=", "<", "<="} {
				c.with(name, nil).expectRefusal("filters=" + url.QueryEscape("client_id"+operator))
			}
			c.expectRefusal("filters=unknown=1")
		case name == "address" && field.Message() != nil:
			c.expectRefusal("address.port=1")
			c.with(name, map[string]any{"address": "127.0.0.1", "port": ""}).expectRefusal("")
		case field.Kind() != protoreflect.StringKind:
		case field.IsList():
			c.with(name, []any{""}).expectRefusal("")
		default:
			c.expectRefusal(name + "=one&" + name + "=two")
			if !mayFieldBeEmpty(field, isSet) {
				c.with(name, "").expectRefusal("")
			}
			if isSet {
				c.expectRefusal(name + "=other")
			}
			if selectsExisting && name != "redirect" && name != "username" {
				c.with(name, "nonexistent").send("") // may succeed, but must change nothing
			}
		}
	}
}

// mayFieldBeEmpty reports whether a field selects nothing, or has a legitimate empty value. All others must refuse one.
func mayFieldBeEmpty(field protoreflect.FieldDescriptor, isSet bool) bool {
	request := string(field.Parent().Name())
	isUnusedAlternative := strings.HasSuffix(request, "BanRequest") && !isSet
	return isUnusedAlternative || request == "CreateApiKeyRequest" && field.Name() == "name" ||
		slices.Contains([]protoreflect.Name{"mountpoint", "redirect", "secret", "key_password", "type"}, field.Name())
}

func (c restCall) with(name string, value any) restCall {
	c.fields = maps.Clone(c.fields)
	c.fields[name] = value
	return c
}

func (c restCall) expectRefusal(query string) {
	if code, answer := c.send(query); code/100 != 4 {
		c.cluster.t.Errorf("expected a refusal: %s", answer)
	}
}

// send makes the call with further query parameters, and returns its status and a description.
func (c restCall) send(query string) (int, string) {
	path, fields := c.Path, maps.Clone(c.fields)
	for _, name := range c.Fields {
		path = strings.ReplaceAll(path, "{"+name+"}", url.PathEscape(fmt.Sprint(fields[name])))
		delete(fields, name)
	}
	body, err := json.Marshal(fields)
	c.cluster.check(err)
	if c.Method != http.MethodPost {
		body, query = nil, encodeQuery("", fields)+query
	}
	req, err := http.NewRequestWithContext(c.cluster.t.Context(), c.Method, c.base+rest.Prefix+path+"?"+query, bytes.NewReader(body))
	c.cluster.check(err)
	req.Header, req.Close = http.Header{rest.NodeHeader: c.nodes, "Content-Type": {"application/json"}}, true
	resp, err := http.DefaultClient.Do(req)
	c.cluster.check(err)
	defer resp.Body.Close()
	answer, err := io.ReadAll(resp.Body)
	c.cluster.check(err)
	return resp.StatusCode, fmt.Sprintf("%s %s?%s %s on %q: %s %.300s", c.Method, path, query, body, c.nodes, resp.Status, answer)
}

func encodeQuery(prefix string, fields map[string]any) (query string) {
	for name, value := range fields {
		if inner, ok := value.(map[string]any); ok {
			query += encodeQuery(prefix+name+".", inner)
		} else {
			query += prefix + name + "=" + url.QueryEscape(fmt.Sprint(value)) + "&"
		}
	}
	return query
}
