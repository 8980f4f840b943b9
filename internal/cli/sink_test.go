package cli

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/mqadmin/mqadmin/internal/test/kit/machine"
)

// webService is the target of sinks. It refuses the body "bad", and records the others that it accepts.
type webService struct {
	*httptest.Server

	mu       sync.Mutex // guards the fields below
	status   int
	accepted []string
}

func startWebService(t *testing.T) *webService {
	s := &webService{status: http.StatusOK}
	s.Server = httptest.NewServer(s)
	t.Cleanup(s.Close)
	return s
}

func (s *webService) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.status != http.StatusOK:
		w.WriteHeader(s.status)
	case string(body) == "bad":
		w.WriteHeader(http.StatusInternalServerError)
	case r.Method == http.MethodPost && r.Header.Get("Webhook-Signature") != "":
		s.accepted = append(s.accepted, string(body)+"(signed)")
	case r.Method == http.MethodPost:
		s.accepted = append(s.accepted, string(body))
	}
}

// runCommand implements "web answers STATUS", and "web got BODY...", which compares and forgets the accepted bodies.
func (s *webService) runCommand(ts *testscript.TestScript, _ bool, args []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if args[0] == "answers" {
		s.status, _ = strconv.Atoi(args[1])
		return
	}
	if slices.Sort(s.accepted); !slices.Equal(s.accepted, args[1:]) {
		ts.Fatalf("the web service got %q", s.accepted)
	}
	s.accepted = nil
}

// TestSinkScript runs a script against a pair of brokers with the netsplit settings, and a third that is alone.
func TestSinkScript(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	web := startWebService(t)
	vars, nodes := map[string]string{"WEB": web.URL, "GORACE": quickEnd}, map[string]*realNode{}
	for i := 1; i <= 3; i++ {
		settings := []string{"netsplit_grace = 500ms", "shared_subscription_policy = random"}
		for _, operation := range []string{"register", "publish", "subscribe", "unsubscribe"} {
			settings = append(settings, "allow_"+operation+"_during_netsplit = on")
		}
		address, err := machine.FreeAddress()
		if err != nil {
			t.Fatal(err)
		}
		n := newRealNode(t, i, append(settings, "listener.vmq.clustering = "+address)...)
		n.start(t)
		nodes[strconv.Itoa(i)], vars[fmt.Sprint("SOCKET", i)] = n, n.socket()
	}
	vars["MQADMIN_SOCKET"] = vars["SOCKET1"]
	run(t, nodes["2"], "cluster", "join", "n1@"+regexp.MustCompile(`127\.0\.0\.1:\d+`).FindString(run(t, nodes["1"], "cluster", "show", "--wide")))
	testscript.Run(t, testscript.Params{
		Files: []string{"testdata/sink.txtar"}, RequireExplicitExec: true,
		Setup: func(env *testscript.Env) error {
			for name, value := range vars {
				env.Setenv(name, value)
			}
			return nil
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"code": exitCode, "until": repeatUntil, "web": web.runCommand,
			"stopnode":  func(_ *testscript.TestScript, _ bool, args []string) { nodes[args[0]].end(t) },
			"startnode": func(_ *testscript.TestScript, _ bool, args []string) { nodes[args[0]].start(t) },
		},
	})
}
