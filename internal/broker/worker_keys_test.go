package broker

import (
	"context"
	"crypto/sha256"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/known/emptypb"

	apiclient "github.com/mqadmin/mqadmin/api/client"
	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin"
	"github.com/mqadmin/mqadmin/internal/admin/rest"
	"github.com/mqadmin/mqadmin/internal/cluster/apikey"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/test/kit/certtest"
	"github.com/mqadmin/mqadmin/internal/test/kit/machine"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// workerSite is a broker with the groups billing, mail and payroll, and a key for the first two.
type workerSite struct {
	*Broker
	secret string
	conn   *grpc.ClientConn // uses the key
}

func startWorkerSite(t *testing.T, lines ...string) workerSite {
	t.Helper()
	ca := certtest.NewCA()
	certFile, keyFile := ca.Issue("broker").Files(t)
	address, err := machine.FreeAddress()
	failIf(t, err)
	s := workerSite{Broker: serveBroker(t, append(lines, "admin.listener = "+address, "admin.certfile = "+certFile, "admin.keyfile = "+keyFile)...)}
	groups := pb.NewGroupServiceClient(s.adminServers.connectIdentity(admin.Identity{Name: "test", Role: adminRole}, ""))
	for _, name := range []string{"billing", "mail", "payroll"} {
		_, err := groups.AddGroup(t.Context(), &pb.AddGroupRequest{Name: name, Topic: name})
		failIf(t, err)
	}
	s.secret, _, err = s.keys.Create(t.Context(), apikey.Request{Role: apikey.Worker, Groups: []string{"mail", "billing"}})
	failIf(t, err)
	s.conn, err = apiclient.Dial(t.Context(), apiclient.Config{Address: address, CACert: ca.File(t), ServerName: "localhost", Token: s.secret})
	failIf(t, err)
	t.Cleanup(func() { s.conn.Close() })
	return s
}

func failIf(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (s workerSite) takeJobs(ctx context.Context, req *pb.TakeJobsRequest) (pb.WorkService_TakeJobsClient, error) {
	stream, err := pb.NewWorkServiceClient(s.conn).TakeJobs(ctx)
	if err == nil {
		_ = stream.Send(req) // Recv has the reason
		_, err = stream.Recv()
	}
	return stream, err
}

func listAPIMethods() (all []protoreflect.MethodDescriptor) {
	protoregistry.GlobalFiles.RangeFilesByPackage("mqadmin.v1", func(fd protoreflect.FileDescriptor) bool {
		for i := range fd.Services().Len() {
			for methods, j := fd.Services().Get(i).Methods(), 0; j < methods.Len(); j++ {
				all = append(all, methods.Get(j))
			}
		}
		return true
	})
	return all
}

func TestWorkerKeyOpensNoOtherCall(t *testing.T) {
	s := startWorkerSite(t, "listener.http.default.http_modules = [vmq_http_mgmt_api,vmq_http_v2_api,rest_api,console]")
	base := "http://" + addressOf(t, s.Broker, "listener.http.default")
	request := func(method, path string) int {
		req, err := http.NewRequestWithContext(t.Context(), method, base+path, nil)
		failIf(t, err)
		req.Header.Set("Authorization", "Bearer "+s.secret)
		resp, err := http.DefaultClient.Do(req)
		failIf(t, err)
		resp.Body.Close()
		return resp.StatusCode
	}
	methods := listAPIMethods()
	if len(methods) < 80 {
		t.Fatalf("found only %d methods", len(methods))
	}
	for _, m := range methods {
		want, wantStatus := codes.PermissionDenied, http.StatusForbidden
		if m.Name() == "ShowIdentity" {
			want, wantStatus = codes.OK, http.StatusOK
		}
		for _, prefix := range []string{"", apiclient.Revision5Prefix, apiclient.Revision6Prefix} {
			name := "/" + prefix + string(m.Parent().FullName()) + "/" + string(m.Name())
			if err := s.conn.Invoke(t.Context(), name, &emptypb.Empty{}, &emptypb.Empty{}); status.Code(err) != want {
				t.Errorf("%s: %v", name, err)
			}
		}
		if route, ok := rest.RouteOf(m); ok {
			path := rest.Prefix + regexp.MustCompile(`\{\w+\}`).ReplaceAllString(route.Path, "1")
			if got := request(route.Method, path); got != wantStatus {
				t.Errorf("%s %s: status %d", route.Method, path, got)
			}
		}
	}
	for path, want := range map[string]int{"/api/v1/session/show": 403, "/api/v1/api-key/create": 403, "/api/v2/client?client_id=x": 401} {
		if got := request(http.MethodGet, path); got != want {
			t.Errorf("%s: status %d", path, got)
		}
	}

	jar, err := cookiejar.New(nil)
	failIf(t, err)
	browser := &http.Client{Jar: jar}
	resp, err := browser.PostForm(base+"/console/login", url.Values{"key": {s.secret}})
	failIf(t, err)
	defer resp.Body.Close()
	if page, _ := io.ReadAll(resp.Body); resp.StatusCode != http.StatusForbidden || !strings.Contains(string(page), "has the role worker") {
		t.Errorf("the login has the status %d: %s", resp.StatusCode, page)
	}
	if path, _ := browse(t, browser, base+"/console/groups"); path != "/console/login" {
		t.Errorf("the key has opened %s", path)
	}
}

func TestWorkerKeyTakesOnlyItsGroups(t *testing.T) {
	s := startWorkerSite(t, "admin.max_streams = 2")
	for _, req := range []*pb.TakeJobsRequest{{Name: "payroll"}, {Name: "unknown"}, {Name: "Billing"}, {Topic: "payroll"}} {
		if _, err := s.takeJobs(t.Context(), req); status.Code(err) != codes.PermissionDenied || !strings.Contains(err.Error(), `["billing" "mail"]`) {
			t.Errorf("%v: %v", req, err)
		}
	}
	billing, err := s.takeJobs(t.Context(), &pb.TakeJobsRequest{Name: "billing"})
	failIf(t, err)
	mail, err := s.takeJobs(t.Context(), &pb.TakeJobsRequest{Name: "mail"})
	failIf(t, err)
	if _, err := s.takeJobs(t.Context(), &pb.TakeJobsRequest{Name: "mail"}); status.Code(err) != codes.ResourceExhausted {
		t.Errorf("beyond admin.max_streams: %v", err)
	}

	// A change of the key ends only the calls for the groups that it has lost.
	hash := sha256.Sum256([]byte(s.secret))
	changed := &state.Key{Hash: hash[:], Scope: apikey.Management, Role: apikey.Worker, Groups: []string{"billing", "payroll"}}
	_, err = s.meta.Provision(t.Context(), &metapb.Provision{PutKeys: []*state.Key{changed}})
	failIf(t, err)
	if _, err := mail.Recv(); status.Code(err) != codes.Unauthenticated {
		t.Errorf("the call for the lost group: %v", err)
	}
	messages := pb.NewMessageServiceClient(s.adminServers.connectIdentity(admin.Identity{Name: "test", Role: adminRole}, ""))
	_, err = messages.PublishMessage(t.Context(), &pb.PublishMessageRequest{Topic: "billing", Qos: 1, Payload: []byte("17")})
	failIf(t, err)
	if resp, err := billing.Recv(); string(resp.GetJob().GetPayload()) != "17" {
		t.Errorf("the call for the kept group: %v, %v", resp, err)
	}
	failIf(t, s.keys.Delete(t.Context(), s.secret, ""))
	if _, err := billing.Recv(); status.Code(err) != codes.Unauthenticated {
		t.Errorf("after the deletion: %v", err)
	}
}

func TestWorkerKeyIsCheckedBeforeACallIsForwarded(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	const cookie = "distributed_cookie = a-cookie-of-some-length"
	s, other := startWorkerSite(t, "nodename = a@127.0.0.1", cookie), serveBroker(t, "nodename = b@127.0.0.1", cookie)
	_, err := other.members.Joiner.Join(t.Context(), "a@"+s.address, func(pb.JoinPhase, string) {})
	failIf(t, err)
	onOther := apiclient.OnNode(t.Context(), "b@127.0.0.1")
	if _, err := s.takeJobs(onOther, &pb.TakeJobsRequest{Name: "payroll"}); status.Code(err) != codes.PermissionDenied {
		t.Errorf("another group: %v", err)
	}
	poll.UntilNil(t, "a membership on the other node", func() error {
		_, err := s.takeJobs(onOther, &pb.TakeJobsRequest{Name: "billing"})
		return err
	})
}
