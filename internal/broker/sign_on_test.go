package broker

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/known/emptypb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/sso"
	"github.com/mqadmin/mqadmin/internal/cli"
	"github.com/mqadmin/mqadmin/internal/cluster/apikey"
	"github.com/mqadmin/mqadmin/internal/test/kit/certtest"
	"github.com/mqadmin/mqadmin/internal/test/kit/idptest"
	"github.com/mqadmin/mqadmin/internal/test/kit/machine"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// listMethodRoles returns the role that each call of the admin API needs.
func listMethodRoles() map[string]pb.Role {
	roles := map[string]pb.Role{}
	for file := range func(yield func(protoreflect.FileDescriptor) bool) {
		protoregistry.GlobalFiles.RangeFilesByPackage("mqadmin.v1", yield)
	} {
		for i := range file.Services().Len() {
			service := file.Services().Get(i)
			for j := range service.Methods().Len() {
				m := service.Methods().Get(j)
				roles[fmt.Sprintf("/%s/%s", service.FullName(), m.Name())] = proto.GetExtension(m.Options(), pb.E_Role).(pb.Role)
			}
		}
	}
	return roles
}

// tryWithToken makes a call for a node that does not exist, which fails after the role was checked and before anything happens.
func tryWithToken(t *testing.T, conn *grpc.ClientConn, method, token string) codes.Code {
	ctx, cancel := context.WithCancel(withKey(t, token))
	defer cancel()
	stream, err := conn.NewStream(metadata.AppendToOutgoingContext(ctx, "mqadmin-node", "nobody@127.0.0.1"), &grpc.StreamDesc{ServerStreams: true}, method)
	if err == nil {
		_ = stream.SendMsg(&emptypb.Empty{}) // RecvMsg has the error
		err = stream.RecvMsg(&emptypb.Empty{})
	}
	return status.Code(err)
}

func TestEveryCallChecksTokens(t *testing.T) {
	idp, other := idptest.Start(t), idptest.Start(t)
	rotated := idp.Sign(nil)
	idp.RotateKey()
	a, _, conn := serveTwoMembers(t, append(idp.Settings(), "oidc.audience = pipeline")...)
	claims := strings.Split(idp.Sign(nil), ".")[1]
	invalid := map[string]string{
		"expired":              idp.Sign(idptest.Claims{"exp": time.Now().Unix() - 1}),
		"for another audience": idp.Sign(idptest.Claims{"aud": "shop"}),
		"without an audience":  idp.Sign(idptest.Claims{"aud": nil}),
		"of another client":    idp.Sign(idptest.Claims{"aud": "shop", "client_id": "mqadmin"}),
		"of another issuer":    idp.Sign(idptest.Claims{"iss": other.URL}),
		"unsigned":             base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"none"}`)) + "." + claims + ".",
	}
	// The node asks the provider about each of these, at a limited rate, so they are tried on fewer calls.
	forged := map[string]string{"signed with a rotated key": rotated, "signed by another issuer": other.Sign(idptest.Claims{"iss": idp.URL})}
	valid := map[pb.Role]string{
		pb.Role_ROLE_UNSPECIFIED: idp.Sign(idptest.Claims{"groups": []string{"sales", "Admins"}}),
		pb.Role_ROLE_VIEWER:      idp.Sign(idptest.Claims{"groups": "auditors"}),
		pb.Role_ROLE_OPERATOR:    idp.Sign(idptest.Claims{"groups": []string{"viewers", "operators"}, "aud": []string{"shop", "pipeline"}}),
		pb.Role_ROLE_ADMIN:       idp.Sign(nil),
	}
	isTried := map[pb.Role]bool{}
	for method, needed := range listMethodRoles() {
		for role, token := range valid {
			want := map[bool]codes.Code{false: codes.PermissionDenied, true: codes.NotFound}[role >= needed]
			if got := tryWithToken(t, conn, method, token); got != want {
				t.Errorf("%s with %s: %s, want %s", method, role, got, want)
			}
		}
		refused := maps.Clone(invalid)
		if !isTried[needed] {
			isTried[needed] = true
			maps.Copy(refused, forged)
		}
		for name, token := range refused {
			if got := tryWithToken(t, conn, method, token); got != codes.Unauthenticated {
				t.Errorf("%s with a token that is %s: %s", method, name, got)
			}
		}
	}
	maps.Copy(invalid, forged)
	for _, path := range []string{"/api/v3/users", "/api/v1/cluster/show"} {
		newHTTPCaller(t, a, valid[pb.Role_ROLE_VIEWER]).expect("GET", path, "", http.StatusOK, "")
		newHTTPCaller(t, a, valid[pb.Role_ROLE_UNSPECIFIED]).expect("GET", path, "", http.StatusForbidden, "has the role none")
	}
	for _, token := range invalid {
		newHTTPCaller(t, a, token).expect("GET", "/api/v3/users", "", http.StatusUnauthorized, "the token was refused")
	}
	newHTTPCaller(t, a, valid[pb.Role_ROLE_ADMIN]).expect("GET", "/api/v2/clients", "", http.StatusUnauthorized, "")
	if out, _ := runAdmin(t, a, "", "doctor"); !strings.Contains(out, "audience") {
		t.Errorf("doctor does not name the audience:\n%s", out)
	}
	idp.RotateKey()
	idp.Change(func(s *idptest.State) { s.IsDown = true })
	_, err := pb.NewNodeServiceClient(conn).PingNode(withKey(t, idp.Sign(nil)), &pb.PingNodeRequest{})
	if s := status.Convert(err); s.Code() != codes.Unavailable || !strings.Contains(fmt.Sprint(s.Details()), "PROVIDER_UNAVAILABLE") {
		t.Errorf("a token that the node cannot verify: %v, %v", err, s.Details())
	}
}

func TestRoleNeedsAVerifiedClaim(t *testing.T) {
	idp := idptest.Start(t)
	call := func(b *Broker, token string, status int, text string) {
		t.Helper()
		newHTTPCaller(t, b, token).expect("GET", "/api/v3/users", "", status, text)
	}
	b := serveBroker(t, "oidc.issuer = "+idp.URL, "oidc.role_claim = email", "oidc.admins = ann@example.org", everyModule)
	call(b, idp.Sign(idptest.Claims{"email": "ann@example.org", "email_verified": true, "aud": nil, "client_id": "mqadmin"}), http.StatusOK, "")
	call(b, idp.Sign(idptest.Claims{"email": "ann@example.org", "email_verified": "false"}), http.StatusForbidden, "has not verified its address")
	call(b, idp.Sign(nil), http.StatusForbidden, "its token has no claim")

	idp.Change(func(s *idptest.State) { s.HasThinTokens = true })
	b = serveBroker(t, append(idp.Settings(), everyModule)...)
	sum := sha256.Sum256([]byte(idptest.AccessToken))
	hash := base64.RawURLEncoding.EncodeToString(sum[:len(sum)/2])
	call(b, sso.AttachAccessToken(idp.Sign(idptest.Claims{"at_hash": hash}), idptest.AccessToken), http.StatusOK, "")
	call(b, sso.AttachAccessToken(idp.Sign(idptest.Claims{"at_hash": hash, "sub": "2"}), idptest.AccessToken), http.StatusForbidden, "UserInfo refuses")
	call(b, sso.AttachAccessToken(idp.Sign(nil), idptest.AccessToken), http.StatusForbidden, "oidc.trust_access_tokens")
	elsewhere := idptest.Claims{"_claim_names": idptest.Claims{"groups": "src1"}, "_claim_sources": idptest.Claims{"src1": idptest.Claims{"endpoint": idp.URL}}}
	call(b, idp.Sign(elsewhere), http.StatusForbidden, "too many groups")
}

func TestAuditLogNamesTheAccount(t *testing.T) {
	idp := idptest.Start(t)
	a, b, conn := serveTwoMembers(t, idp.Settings()...)
	token := idp.Sign(idptest.Claims{"preferred_username": "José"})
	ctx := metadata.AppendToOutgoingContext(withKey(t, token), "mqadmin-node", b.name)
	if _, err := pb.NewMetricsServiceClient(conn).ResetMetrics(ctx, &pb.ResetMetricsRequest{}); err != nil {
		t.Fatal(err)
	}
	if out, _ := runAdmin(t, a, "", "audit", "show", "-o", "json"); !strings.Contains(out, "account José") || strings.Contains(out, token) {
		t.Errorf("audit log:\n%s", out)
	}
}

func TestKeysWorkWhileTheProviderIsDown(t *testing.T) {
	idp := idptest.Start(t)
	idp.Change(func(s *idptest.State) { s.IsDown = true })
	b := serveBroker(t, append(idp.Settings(), everyModule)...)
	newHTTPCaller(t, b, idp.Sign(nil)).expect("GET", "/api/v3/users", "", http.StatusServiceUnavailable, "cannot use its identity provider")
	newHTTPCaller(t, b, "").expect("GET", "/console/sso", "", http.StatusServiceUnavailable, "cannot use its identity provider")
	secret := key(t, b, apikey.Management, "")
	newHTTPCaller(t, b, secret).expect("GET", "/api/v3/users", "", http.StatusOK, "")
	logIn(t, b, secret).expect("GET", "/console/users", "", http.StatusOK, "")
	if out, _ := runAdmin(t, b, "", "doctor"); !strings.Contains(out, "The identity provider at "+idp.URL+" cannot be used") {
		t.Errorf("doctor:\n%s", out)
	}
}

func TestConsoleLoginFollowsTheProvider(t *testing.T) { inVirtualTime(t, followProviderInConsole) }

func followProviderInConsole(t *testing.T) {
	const lifetime = 30 * time.Second
	system := chooseSystem(t)
	l, _ := system.Listen("tcp", "127.0.0.1:0") // never fails in memory
	idp := idptest.StartOn(t, l)
	idp.Change(func(s *idptest.State) { s.Lifetime = lifetime })
	a, b, _ := serveTwoMembers(t, append(idp.Settings(), "distributed_cookie = short")...)
	first, second := newHTTPCaller(t, a, "").url, newHTTPCaller(t, b, "").url
	jar, _ := cookiejar.New(nil)
	browser := &http.Client{Jar: jar, Transport: &http.Transport{DisableKeepAlives: true, DialContext: system.Dial}}
	signIn := func(want string) {
		t.Helper()
		if _, text := browse(t, browser, first+"/console/sso"); !strings.Contains(text, want) {
			t.Fatalf("the sign-in ends without %q:\n%s", want, text)
		}
	}
	isLoggedIn := func() bool { path, _ := browse(t, browser, second+"/console/users"); return path == "/console/users" }

	signIn("You are logged in")
	for range 12 {
		if time.Sleep(lifetime / 4); !isLoggedIn() {
			t.Fatal("the other node does not renew the login")
		}
	}
	awaitReason := func(want string) {
		t.Helper()
		time.Sleep(lifetime + time.Second)
		if _, text := browse(t, browser, first+"/console/users"); !strings.Contains(text, want) {
			t.Fatalf("after the end of its token, the login page lacks %q:\n%s", want, text)
		}
	}
	idp.Change(func(s *idptest.State) { s.LimitsRate = true })
	awaitReason("cannot be renewed at the moment")
	idp.Change(func(s *idptest.State) { s.LimitsRate, s.HasThinTokens = false, true })
	if time.Sleep(lifetime); !isLoggedIn() {
		t.Fatal("the login does not continue after the rate limit")
	}

	idp.Change(func(s *idptest.State) { s.Groups = []string{"sales"} })
	awaitReason("no longer has a role here")
	signIn("has the values &#34;sales&#34;")

	idp.Change(func(s *idptest.State) { s.Groups, s.RefusesRenewals = []string{"viewers"}, true })
	signIn("You are logged in")
	awaitReason("The identity provider has ended the login")

	idp.Change(func(s *idptest.State) { s.Lifetime = time.Hour })
	signIn("You are logged in")
	_, page := browse(t, browser, first+"/console/users")
	address, _ := url.Parse(first + "/console/")
	copied := jar.Cookies(address)
	resp, err := browser.PostForm(second+"/console/logout", url.Values{"token": regexp.MustCompile(`name="token" value="(\w+)"`).FindStringSubmatch(page)[1:]})
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	jar.SetCookies(address, copied)
	if isLoggedIn() {
		t.Error("a copy of the cookies outlasts the logout")
	}
	if _, text := browse(t, browser, first+"/console/sso/callback?code=1&state="); !strings.Contains(text, "was begun in another browser") {
		t.Errorf("an answer without a question:\n%s", text)
	}
}

func TestCommandLineLoginFollowsTheProvider(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	idp, ca, home := idptest.Start(t), certtest.NewCA(), t.TempDir()
	idp.Change(func(s *idptest.State) { s.Lifetime = 6 * time.Second })
	certFile, keyFile := ca.Issue("broker").Files(t)
	caFile := filepath.Join(home, "ca.crt")
	address, err := machine.FreeAddress()
	if err = errors.Join(err, os.WriteFile(caFile, ca.PEM, 0o600)); err != nil {
		t.Fatal(err)
	}
	serveBroker(t, append(idp.Settings(), "admin.listener = "+address, "admin.certfile = "+certFile, "admin.keyfile = "+keyFile)...)
	run := func(line string) string {
		var out strings.Builder
		sys := cli.System{In: strings.NewReader(""), Out: &out, Err: &out, Getenv: func(name string) string { return map[string]string{"HOME": home}[name] }}
		code := cli.Run(t.Context(), append([]string{"mqadmin", "--address", address, "--server-name=localhost", "--cacert", caFile}, strings.Fields(line)...), sys)
		return fmt.Sprint(out.String(), "exit ", code)
	}
	expect := func(got string, want ...string) {
		t.Helper()
		if slices.ContainsFunc(want, func(part string) bool { return !strings.Contains(got, part) }) {
			t.Errorf("want %q in:\n%s", want, got)
		}
	}
	expect(run("whoami"), "mqadmin login", "exit 2")
	expect(run("login"), "confirm the code ABCD", "account ann", "exit 0")
	files, _ := filepath.Glob(filepath.Join(home, ".config", "mqadmin", "logins", "*.json"))
	if info, err := os.Stat(files[0]); err != nil || info.Mode().Perm() != 0o600 && runtime.GOOS != "windows" {
		t.Errorf("the file of the login: %v, %v", info, err)
	}
	// Both processes renew the same login, and the provider accepts each refresh token once.
	ended := make(chan string, 2)
	for range cap(ended) {
		go func() { ended <- run("events --follow") }()
	}
	poll.Until(t, "the second renewal, which follows the end of the first token", func() (isDone bool) {
		idp.Change(func(s *idptest.State) { isDone = s.Renewals >= 2 })
		return isDone || len(ended) > 0
	})
	if len(ended) > 0 {
		t.Fatalf("a stream has ended although its token was renewed:\n%s", <-ended)
	}
	idp.Change(func(s *idptest.State) { s.Groups = []string{"sales"} })
	for range cap(ended) {
		expect(<-ended, "no longer grants this role", "exit 4")
	}
	expect(run("cluster show"), "account ann has the role none", "exit 4")
	idp.Change(func(s *idptest.State) { s.RefusesRenewals = true })
	poll.Until(t, "the end of the login", func() bool { return strings.Contains(run("cluster show"), "your login has ended") })
	expect(run("logout"), "You are logged out")
	expect(run("login"), "has the role none", "exit 4")
	expect(run("whoami"), "exit 2")
}
