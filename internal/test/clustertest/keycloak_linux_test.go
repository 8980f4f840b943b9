package clustertest_test

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"

	"github.com/mqadmin/mqadmin/internal/test/browser"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/kit/certtest"
	"github.com/mqadmin/mqadmin/internal/test/kit/machine"
)

// tokenLifetime is that of the realm below.
const tokenLifetime = 9 * time.Second

// realm has what the manual asks for: a public client with both flows, and a mapper for the groups. The CI system has a client of its own.
const realm = `{
 "realm": "plant", "enabled": true, "accessTokenLifespan": 9, "oauth2DevicePollingInterval": 1, "revokeRefreshToken": true,
 "groups": [{"id": "admins", "name": "mqtt-admins"}],
 "users": [
  {"id": "ann", "username": "ann", "enabled": true, "email": "ann@example.org", "firstName": "Ann", "lastName": "Example",
   "groups": ["mqtt-admins"], "credentials": [{"type": "password", "value": "secret"}]},
  {"username": "service-account-ci", "enabled": true, "serviceAccountClientId": "ci", "groups": ["mqtt-admins"]}],
 "clients": [
  {"clientId": "mqadmin", "publicClient": true, "redirectUris": [%[1]s], "protocolMappers": [%[2]s],
   "attributes": {"oauth2.device.authorization.grant.enabled": "true", "pkce.code.challenge.method": "S256"}},
  {"id": "ci", "clientId": "ci", "secret": "secret", "serviceAccountsEnabled": true, "protocolMappers": [%[2]s]}]
}`

const (
	groupsMapper = `{"name": "groups", "protocol": "openid-connect", "protocolMapper": "oidc-group-membership-mapper",
 "config": {"claim.name": "groups", "full.path": "false", "id.token.claim": "true", "access.token.claim": "true"}}`
	audienceMapper = `{"name": "audience", "protocol": "openid-connect", "protocolMapper": "oidc-audience-mapper",
 "config": {"included.client.audience": "mqadmin", "access.token.claim": "true"}}`
)

type keycloak struct {
	t   *testing.T
	url string
	// stop is safe to call twice.
	stop func()
}

func startKeycloak(t *testing.T) *keycloak {
	program, err := exec.LookPath("kc.sh")
	if err != nil {
		t.Skip("needs kc.sh of Keycloak in PATH")
	}
	address := mustFindAddress(t)
	_, port, _ := net.SplitHostPort(address)
	cmd := exec.Command(program, "start-dev", "--db=dev-mem", "--http-host=127.0.0.1", "--http-port="+port) //nolint:noctx // stop ends its process group
	cmd.Env = append(os.Environ(), "KC_BOOTSTRAP_ADMIN_USERNAME=admin", "KC_BOOTSTRAP_ADMIN_PASSWORD=secret")
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	output, err := cmd.StdoutPipe()
	if err = errors.Join(err, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	k := &keycloak{t, "http://" + address, sync.OnceFunc(func() { syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL); cmd.Wait() })}
	t.Cleanup(k.stop)
	var last string
	for lines := bufio.NewScanner(output); lines.Scan(); last = lines.Text() {
		if strings.Contains(lines.Text(), "Listening on") {
			go io.Copy(io.Discard, output)
			return k
		}
	}
	t.Fatal("Keycloak has ended: " + last)
	return nil
}

func mustFindAddress(t *testing.T) string {
	address, err := machine.FreeAddress()
	if err != nil {
		t.Fatal(err)
	}
	return address
}

// administer makes a request to Keycloak's admin API.
func (k *keycloak) administer(method, path, body string) {
	k.t.Helper()
	config := oauth2.Config{ClientID: "admin-cli", Endpoint: oauth2.Endpoint{TokenURL: k.url + "/realms/master/protocol/openid-connect/token"}}
	var token *oauth2.Token
	await(k.t, func() (err error) {
		token, err = config.PasswordCredentialsToken(k.t.Context(), "admin", "secret")
		return err
	})
	req, _ := http.NewRequestWithContext(k.t.Context(), method, k.url+"/admin/realms"+path, strings.NewReader(body))
	req.Header.Set("Content-Type", "application/json")
	resp, err := config.Client(k.t.Context(), token).Do(req)
	if err != nil {
		k.t.Fatal(err)
	}
	defer resp.Body.Close()
	if text, _ := io.ReadAll(resp.Body); resp.StatusCode >= http.StatusMultipleChoices {
		k.t.Fatalf("%s %s: %s %s", method, path, resp.Status, text)
	}
}

// signOnLab is a pair with Keycloak, and a workstation with a browser.
type signOnLab struct {
	*keycloak
	nodes     []*clustertest.Node
	listeners []string
	browser   *browser.Browser
	home      string
}

func startSignOnLab(t *testing.T) *signOnLab {
	l := &signOnLab{keycloak: startKeycloak(t), home: t.TempDir(), browser: browser.Start(t, "http://127.0.0.1:")}
	ca := certtest.NewCA()
	certFile, keyFile := ca.Issue("broker").Files(t)
	if err := os.WriteFile(filepath.Join(l.home, "ca.crt"), ca.PEM, 0o600); err != nil {
		t.Fatal(err)
	}
	for i := range 2 {
		l.listeners = append(l.listeners, mustFindAddress(t))
		n := newNode(t, fmt.Sprint("n", i+1), "oidc.issuer = "+l.url+"/realms/plant", "oidc.admins = mqtt-admins",
			"listener.http.default.http_modules = [console, rest_api, vmq_health_http]", "admin.listener = "+l.listeners[i],
			"admin.certfile = "+certFile, "admin.keyfile = "+keyFile)
		start(t, n)
		l.nodes = append(l.nodes, n)
	}
	if err := l.nodes[1].Join(t.Context(), l.nodes[0]); err != nil {
		t.Fatal(err)
	}
	l.administer("POST", "", fmt.Sprintf(realm, `"http://`+l.nodes[0].HTTP+`/console/sso/callback"`, groupsMapper))
	return l
}

func (l *signOnLab) open(address, part string) {
	l.browser.Open(strings.TrimPrefix(address, "http://127.0.0.1:"), part)
}

// newCommand returns a line of mqadmin on the workstation.
func (l *signOnLab) newCommand(address, line string, env ...string) *exec.Cmd {
	args := append([]string{"--address", address, "--server-name=localhost", "--cacert=" + filepath.Join(l.home, "ca.crt")}, strings.Fields(line)...)
	cmd := exec.CommandContext(l.t.Context(), filepath.Join(bin(), "mqadmin"), args...)
	cmd.Env = append([]string{"HOME=" + l.home}, env...)
	return cmd
}

func (l *signOnLab) expectOutput(cmd *exec.Cmd, want string) {
	l.t.Helper()
	if out, err := cmd.CombinedOutput(); !strings.Contains(string(out), want) {
		l.t.Errorf("%s: %v, want %q in:\n%s", cmd.Args[5:], err, want, out)
	}
}

func (l *signOnLab) expectDoctor(n *clustertest.Node, words string, isReported bool) {
	l.t.Helper()
	if r := n.Admin(l.t.Context(), "doctor", "--format", "json"); strings.Contains(r.Stdout, words) != isReported {
		l.t.Errorf("doctor on %s, looking for %q: %+v", n.Name, words, r)
	}
}

// logInOnCommandLine confirms the code in the browser, which is already signed in.
func (l *signOnLab) logInOnCommandLine() {
	var out bytes.Buffer
	cmd := l.newCommand(strings.Join(l.listeners, ","), "login")
	cmd.Stdout = &out
	notes, err := cmd.StderrPipe()
	if err = errors.Join(err, cmd.Start()); err != nil {
		l.t.Fatal(err)
	}
	line, _ := bufio.NewReader(notes).ReadString('\n')
	page := regexp.MustCompile(`http://\S+`).FindString(line)
	if page == "" {
		l.t.Fatalf("login printed %q", line)
	}
	l.open(page, "body")
	if browser.Value[bool](l.browser, `document.querySelector('#password') !== null`) {
		l.browser.Do("the password", browser.Type("#password", "secret"), browser.Click("#kc-login"))
	}
	l.browser.Do("the consent", browser.WaitVisible("[name=accept]"), browser.Click("[name=accept]"))
	if err := cmd.Wait(); err != nil || !strings.Contains(out.String(), "account ann") {
		l.t.Fatalf("login: %v: %s", err, &out)
	}
}

func (l *signOnLab) checkPipeline() {
	run := func(want string) {
		config := clientcredentials.Config{ClientID: "ci", ClientSecret: "secret", TokenURL: l.url + "/realms/plant/protocol/openid-connect/token"}
		token, err := config.Token(context.Background())
		if err != nil {
			l.t.Fatal(err)
		}
		l.expectOutput(l.newCommand(l.listeners[0], "whoami", "MQADMIN_TOKEN="+token.AccessToken), want)
	}
	run("audience")
	l.expectDoctor(l.nodes[0], "audience", true)
	l.administer("POST", "/plant/clients/ci/protocol-mappers/models", audienceMapper)
	run("account service-account-ci")
	l.expectDoctor(l.nodes[0], "sign_on", false)
}

func TestSystemKeycloak(t *testing.T) {
	skipShort(t)
	l := startSignOnLab(t)
	b, first, second := l.browser, "http://"+l.nodes[0].HTTP+"/console/", "http://"+l.nodes[1].HTTP+"/console/"
	l.expectDoctor(l.nodes[1], "with the redirect address "+second+"sso/callback", true)
	l.checkPipeline()

	l.open(first+"users", ".login")
	b.CheckLayout("login", browser.Screen{Width: 390, Scheme: "dark"})
	b.Do("the sign-in", browser.Click("a.main"), browser.WaitVisible("#username"), browser.Type("#username", "ann"), browser.Type("#password", "secret"),
		browser.Click("#kc-login"), browser.WaitVisible(`[title="account ann"]`))
	l.logInOnCommandLine()
	stream := l.newCommand(l.listeners[1], "events --follow")
	streamed := make(chan string, 1)
	go func() { out, _ := stream.CombinedOutput(); streamed <- string(out) }()
	l.open(second+"messages", "[data-stream] button:enabled")
	b.Do("a stream", browser.Click("[data-stream] button"), browser.WaitVisible(".status .ok"))
	time.Sleep(2 * tokenLifetime)
	if len(streamed) > 0 || !browser.Value[bool](b, `document.querySelector('.status .ok') !== null`) {
		t.Fatalf("a stream has ended although its token was renewed; %d of the command line", len(streamed))
	}

	submitForm(t, b, strings.TrimPrefix(second, "http://127.0.0.1:")+"users",
		browser.Type("#new-user", "dev"), browser.Type("[type=password]", "secret"+browser.Enter))
	l.expectOutput(l.newCommand(l.listeners[1], "ban add user=guest"), "")
	audit := l.nodes[1].Admin(t.Context(), "audit", "show", "--caller", "ann", "-o", "json").Stdout
	if !strings.Contains(audit, "AddUser") || !strings.Contains(audit, "AddBan") {
		t.Errorf("the audit log does not name ann for both changes:\n%s", audit)
	}

	l.open(second, "main")
	l.administer("DELETE", "/plant/users/ann/groups/admins", "")
	b.Do("the end of an open page", browser.WaitVisible(".login"))
	if out := <-streamed; !strings.Contains(out, "no longer grants this role") {
		t.Errorf("the stream has ended with:\n%s", out)
	}
	l.expectOutput(l.newCommand(l.listeners[0], "ban delete user=guest"), "account ann has the role none")
	l.open(first+"login", ".login")
	b.Do("a sign-in without a role", browser.Click("a.main"), browser.WaitVisible("//p[contains(., 'has no role here')]"))
	l.expectOutput(l.newCommand(l.listeners[0], "logout"), "You are logged out")

	l.stop()
	l.expectDoctor(l.nodes[0], "cannot be used", true)
}
