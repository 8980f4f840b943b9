package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/mqadmin/mqadmin/api/client"
	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/kit/certtest"
	"github.com/mqadmin/mqadmin/internal/test/kit/machine"
	"github.com/mqadmin/mqadmin/internal/test/kit/mqtttest"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
	"github.com/mqadmin/mqadmin/internal/test/vernemqtest"
)

// contractCluster is a cluster of the real brokers n1 and n2, and the standalone brokers n3 to n5.
type contractCluster struct {
	t         *testing.T
	nodes     []*realNode
	variables map[string]string
	files     atomic.Int64   // numbers the paths of {new}
	running   sync.WaitGroup // clients and commands in the background

	callers      map[string]*grpc.ClientConn // connections to n1, by the role of their certificate
	restURLs     map[string]string           // by the socket of the node
	walkedRoutes map[protoreflect.FullName]bool
}

func startContractCluster(t *testing.T) *contractCluster {
	t.Helper()
	old := (&vernemqtest.VerneMQ{
		Sessions: []vernemqtest.Session{{ClientID: "old-1", Subscriptions: []message.Subscription{{Filter: "older/#", QoS: 1}}}},
		Retained: map[string]string{"old/1": "one"}, Username: "admin", Password: "secret", APIKey: "key",
	}).Start(t)
	ca := certtest.NewCA()
	cert, key := ca.Issue("broker").Files(t)
	c := &contractCluster{t: t, variables: map[string]string{"dir": t.TempDir(), "vernemq": old.Address, "vernemq-api": old.API, "cert": cert, "key": key}}
	c.variables["web"] = startWebService(t).URL
	c.restURLs, c.walkedRoutes = map[string]string{}, map[protoreflect.FullName]bool{}
	t.Cleanup(c.running.Wait)
	for name, text := range contractFiles() {
		c.check(os.WriteFile(filepath.Join(c.variables["dir"], name), []byte(text), 0o600))
	}
	for i := 1; i <= 5; i++ {
		mqtt, err := machine.FreeAddress() // with port 0, the address would change at the end of a cordon
		c.check(err)
		admin, err := machine.FreeAddress()
		c.check(err)
		n := newRealNode(t, i, "listener.tcp.default = "+mqtt, "plugins.vmq_webhooks = on", "plugins.vmq_bridge = on",
			"listener.http.default.http_modules = [rest_api,console]", "listener.http.default.http_module.rest_api.auth.mode = noauth",
			"admin.listener = "+admin, "admin.certfile = "+cert, "admin.keyfile = "+key, "admin.cafile = "+ca.File(t), "netsplit_grace = 500ms")
		if i == 5 {
			n.firstLevel = state.LevelOfPreviousRelease
		}
		n.start(t)
		c.nodes, c.variables[fmt.Sprint("n", i)], c.variables[fmt.Sprint("socket", i)] = append(c.nodes, n), n.name, n.socket()
		c.variables[fmt.Sprint("mqtt", i)], c.variables[fmt.Sprint("admin", i)] = mqtt, admin
		c.restURLs[n.socket()] = "http://127.0.0.1:" + strings.TrimSpace(run(t, n, "listener", "show", "--jq", `.listeners[] | select(.type == "http").port`))
	}
	c.callers = map[string]*grpc.ClientConn{}
	for _, role := range []string{"", "viewer"} {
		config := client.Config{Address: c.variables["admin1"], CACert: ca.File(t), ServerName: "localhost"}
		config.Cert, config.Key = ca.Issue("caller"+role, certtest.Unit(role)).Files(t)
		conn, err := client.Dial(t.Context(), config)
		c.check(err)
		t.Cleanup(func() { conn.Close() })
		c.callers[role] = conn
	}
	free, err := machine.FreeAddress()
	c.check(err)
	c.variables["port"] = strings.TrimPrefix(free, "127.0.0.1:")
	c.variables["cluster"] = "n1@" + strings.TrimSpace(run(t, c.nodes[0], "cluster", "show", "--jq", ".members[0].address"))
	c.prepare("cluster join {cluster} --socket={socket2}")
	c.prepare("cluster wait --members 2")
	return c
}

func (c *contractCluster) check(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// await waits until isDone reports true. If that never happens, it ends the test and prints the details.
func (c *contractCluster) await(what string, isDone func() bool, details ...any) {
	c.t.Helper()
	err := poll.Within(time.Minute, func() error {
		if !isDone() {
			return errors.New("timed out")
		}
		return nil
	})
	if err != nil {
		c.t.Fatalf("waiting for %s: %v %s", what, err, fmt.Sprint(details...))
	}
}

var contractVariable = regexp.MustCompile(`\{[a-z0-9-]+\}`)

func (c *contractCluster) expand(text string) string {
	return contractVariable.ReplaceAllStringFunc(text, func(name string) string {
		if name == "{new}" {
			return filepath.Join(c.variables["dir"], fmt.Sprint("new", c.files.Add(1)))
		}
		return c.variables[strings.Trim(name, "{}")]
	})
}

type commandResult struct {
	line, stdout, stderr string
	code                 int
}

func (r commandResult) text() string { return r.stdout + r.stderr }

func (r commandResult) String() string {
	return fmt.Sprintf("mqadmin %s: exit code %d\n%.1000s%.1000s", r.line, r.code, r.stdout, r.stderr)
}

// execute runs a command line against n1, unless the line names another socket.
func (c *contractCluster) execute(line, stdin string) commandResult {
	return c.executeWords(strings.Fields(c.expand(line)), stdin, func(*command.Factory) {})
}

// executeWords is execute for arguments that may be empty. Stderr is a terminal, unless adjust changes that.
func (c *contractCluster) executeWords(words []string, stdin string, adjust func(*command.Factory)) commandResult {
	var stdout, stderr strings.Builder
	env := map[string]string{"MQADMIN_SOCKET": c.nodes[0].socket(), "XDG_CONFIG_HOME": c.variables["dir"], "NO_COLOR": "1"}
	f := &command.Factory{
		Name: "mqadmin", IO: command.IO{In: strings.NewReader(stdin), Out: &stdout, Err: &stderr, ErrTTY: true},
		Getenv: func(name string) string { return env[name] },
	}
	command.Connect(f)
	defer f.Close()
	adjust(f)
	code := executeLine(c.t.Context(), f, newTree(f), words) // without completion, which cobra never frees
	return commandResult{line: strings.Join(words, " "), stdout: stdout.String(), stderr: stderr.String(), code: code}
}

// prepare runs a step, which is a command line or one of these:
//
//	connect ID...   connects clients with durable sessions to n2; those whose id begins with r move to n1 when they are disconnected
//	hold ID         connects a worker of the group billing to n2, which does not acknowledge its job
//	trace ID        starts a trace
//	expire TOPIC    stores a retained message that expires after a second
//	edit KEY=VALUE  adds a setting to the configuration file of n1
//	cache ID        connects a client to n1, which caches the response of a webhook for it
func (c *contractCluster) prepare(step string) {
	c.t.Helper()
	switch verb, rest, _ := strings.Cut(step, " "); verb {
	case "connect":
		for id := range strings.FieldsSeq(rest) {
			conn, err := c.connect("mqtt2", id)
			c.check(err)
			if id[0] == 'r' {
				c.running.Go(func() {
					_, _ = io.Copy(io.Discard, conn) // ends with the connection
					_, _ = c.connect("mqtt1", id)    // the rebalance fails if this does
				})
			}
		}
	case "locate":
		c.variables["position"] = strings.TrimSpace(c.execute("queue show --position --limit=1 --no-headers client-id="+rest, "").stdout)
	case "reject":
		c.makeDeadLetter(rest)
	case "hold":
		c.holdJob(rest, "jobs")
	case "trace":
		c.running.Go(func() { c.execute("trace client client-id="+rest, "") })
	case "expire":
		// The leader deletes expired messages by itself at each full minute, which must not fall into the case.
		if left := time.Until(time.Now().Truncate(time.Minute).Add(time.Minute)); left < 40*time.Second {
			cadence.Pause(c.t.Context(), left)
		}
		conn, err := client.Dial(c.t.Context(), client.Config{Socket: c.nodes[0].socket()})
		c.check(err)
		defer conn.Close()
		_, err = pb.NewRetainServiceClient(conn).ImportRetained(c.t.Context(), &pb.ImportRetainedRequest{Topic: rest, Payload: []byte("x"), Expiry: 1})
		c.check(err)
	case "edit":
		text, err := os.ReadFile(c.nodes[0].file())
		c.check(err)
		c.check(os.WriteFile(c.nodes[0].file(), append(text, rest+"\n"...), 0o600))
	case "wipe": // n4 restarts at the same cluster address without its data
		n := c.nodes[3]
		address := strings.TrimSpace(c.execute("cluster show --jq .members[-1].address --socket={socket4}", "").stdout)
		n.end(c.t)
		text, err := os.ReadFile(n.file())
		c.check(err)
		c.check(os.WriteFile(n.file(), append(text, "listener.vmq.clustering = "+address+"\n"...), 0o600))
		c.check(os.RemoveAll(filepath.Join(n.dir, "data")))
		n.start(c.t)
	case "outage":
		c.startHalfOfPair()
	case "cookie":
		for _, n := range c.nodes {
			text, err := os.ReadFile(n.file())
			c.check(err)
			c.check(os.WriteFile(n.file(), []byte(strings.Replace(string(text), "= a-cookie-of-some-length", "= "+rest, 1)), 0o600))
		}
	case "cache":
		endpoint := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Cache-Control", "max-age=3600")
			fmt.Fprint(w, `{"result":"ok"}`)
		}))
		defer endpoint.Close()
		c.prepare("webhooks register hook=auth_on_register endpoint=" + endpoint.URL)
		c.prepare("set allow_anonymous=off")
		_, err := c.connect("mqtt1", rest)
		c.check(err)
	default:
		if result := c.execute(step, ""); result.code != 0 {
			c.t.Fatal(result)
		}
	}
}

// connect connects an MQTT 3.1.1 client, which stays silent until the test ends. listener is the name of a variable.
func (c *contractCluster) connect(listener, id string) (net.Conn, error) {
	conn, _, err := mqtttest.Join(c.t.Context(), c.variables[listener], &packet.Connect{Version: packet.V311, ClientID: id})
	if err != nil {
		return nil, err
	}
	context.AfterFunc(c.t.Context(), func() { conn.Close() })
	return conn, nil
}

// holdJob gives a QoS 2 job to a new member of the group billing.
func (c *contractCluster) holdJob(id, topic string) {
	conn, err := c.connect("mqtt2", id)
	c.check(err)
	c.prepare("subscriptions add " + id + " $share/billing/" + topic + " 2")
	c.prepare("pub message=poison --qos=2 topic=" + topic)
	conn.SetReadDeadline(time.Now().Add(time.Minute))
	_, err = conn.Read(make([]byte, 1))
	c.check(err)
}

// makeDeadLetter ends the session of a member of the group billing while it has a QoS 2 job.
func (c *contractCluster) makeDeadLetter(topic string) {
	c.holdJob("worker", topic)
	c.prepare("session disconnect client-id=worker --cleanup")
	c.prepare("group wait name=billing --empty")
}

// startHalfOfPair stops a pair of its own, and starts only n6, which has stopped first.
func (c *contractCluster) startHalfOfPair() {
	var pair []*realNode
	for i := range 2 {
		n := newRealNode(c.t, 6+i, "netsplit_grace = 500ms",
			"listener.http.default.http_modules = [rest_api,console]", "listener.http.default.http_module.rest_api.auth.mode = noauth")
		n.start(c.t)
		pair = append(pair, n)
	}
	n := pair[0]
	run(c.t, pair[1], "cluster", "join", "n6@"+strings.TrimSpace(run(c.t, n, "cluster", "show", "--jq", ".members[0].address")))
	run(c.t, n, "cluster", "wait", "--members", "2")
	n.end(c.t)
	pair[1].end(c.t)
	n.start(c.t)
	c.variables["socket6"] = n.socket()
	c.restURLs[n.socket()] = "http://127.0.0.1:" + strings.TrimSpace(run(c.t, n, "listener", "show", "--jq", `.listeners[] | select(.type == "http").port`))
}
