package cli

import (
	"bytes"
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/test/clitest"
	"github.com/mqadmin/mqadmin/internal/test/vernemqtest"
)

// walk calls fn for every command of ours.
func walk(cmd *cobra.Command, fn func(*cobra.Command)) {
	fn(cmd)
	for _, c := range cmd.Commands() {
		if c.Name() != "completion" {
			walk(c, fn)
		}
	}
}

func TestSanityOfTheTree(t *testing.T) {
	flagName := regexp.MustCompile(`^[a-z][a-z0-9-_]*$`)
	enum := regexp.MustCompile(`\{[a-z0-9_-]+(\|[a-z0-9_-]+)*\}`)
	f, _, _ := clitest.Factory(t, &clitest.API{})
	walk(newRoot(f), func(c *cobra.Command) {
		path := c.CommandPath()
		if c.Short == "" || c.Long == "" || c.Runnable() && c.Example == "" {
			t.Errorf("%s: Short, Long or Example is missing", path)
		}
		if strings.HasSuffix(c.Short, ".") {
			t.Errorf("%s: Short ends in a full stop", path)
		}
		if c.Runnable() && c.Args == nil && c.Name() != "help" {
			t.Errorf("%s ignores its words", path)
		}
		short := map[string]string{}
		visit := func(fl *pflag.Flag) {
			if !flagName.MatchString(fl.Name) {
				t.Errorf("%s: flag name %q", path, fl.Name)
			}
			if fl.Usage == "" && fl.Name != "help" {
				t.Errorf("%s: --%s has no usage text", path, fl.Name)
			}
			if old := short[fl.Shorthand]; fl.Shorthand != "" && old != "" && old != fl.Name {
				t.Errorf("%s: -%s is both %s and %s", path, fl.Shorthand, old, fl.Name)
			}
			short[fl.Shorthand] = fl.Name
			if enum.MatchString(fl.Usage) {
				values := strings.Split(strings.Trim(enum.FindString(fl.Usage), "{}"), "|")
				if fn, ok := completion(c, fl.Name); !ok || !completes(c, fn, values) {
					t.Errorf("%s: the values of --%s are not completed", path, fl.Name)
				}
			}
		}
		c.LocalFlags().VisitAll(visit)
		c.InheritedFlags().VisitAll(visit)
	})
}

// completes reports whether all values are among the candidates.
func completes(c *cobra.Command, fn cobra.CompletionFunc, values []string) bool {
	c.SetContext(context.Background())
	got, _ := fn(c, nil, "")
	return !slices.ContainsFunc(values, func(v string) bool {
		return !slices.ContainsFunc(got, func(g string) bool { return strings.TrimSuffix(g, "=") == v || strings.HasPrefix(g, v+"\t") })
	})
}

func completion(c *cobra.Command, flag string) (cobra.CompletionFunc, bool) {
	for ; c != nil; c = c.Parent() {
		if fn, ok := c.GetFlagCompletionFunc(flag); ok {
			return fn, true
		}
	}
	return nil, false
}

func TestWhatEndsOrDeletesIsMarked(t *testing.T) {
	verbs := strings.Fields("apply del delete delete-expired deregister disable disconnect drain force-leave kick leave purge " +
		"reauthorize rebalance remove stop unload unsubscribe")
	others := []string{"ban add", "config reset", "session disconnect batch", "session disconnect clients", "set"}
	harmless := []string{"ban delete", "bridge stop"}
	walk(Tree(), func(c *cobra.Command) {
		ends := slices.Contains(verbs, c.Name()) && !slices.Contains(harmless, pathOf(c)) || slices.Contains(others, pathOf(c))
		if ends && c.Annotations[command.Destructive] == "" {
			t.Errorf("%s lacks command.MarkDestructive", pathOf(c))
		}
	})
}

// TestExamplesWork runs every example of every help page, and so finds that
// every call of the API is reachable from a command.
func TestExamplesWork(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	var called sync.Map
	working, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	f, _, stderr := clitest.SucceedingFactory(t, func(method string, _ proto.Message) {
		if called.Store(method, true); method == "TakeJobs" {
			interrupt()
		}
	})
	home := t.TempDir()
	t.Chdir(home) // some write files
	f.Getenv = func(name string) string { return map[string]string{"XDG_CONFIG_HOME": home}[name] }
	old := (&vernemqtest.VerneMQ{
		Retained: map[string]string{"sensors/17": "21.5"},
		Sessions: []vernemqtest.Session{{ClientID: "worker", Subscriptions: []message.Subscription{{Filter: "$share/workers/jobs"}}}},
	}).Start(t)
	f.Reach = func(ctx context.Context, network, address string) (net.Conn, error) {
		if strings.HasSuffix(address, ":8888") {
			address = strings.TrimPrefix(old.API, "http://")
		} else {
			address = old.Address
		}
		return new(net.Dialer).DialContext(ctx, network, address)
	}
	for _, name := range []string{"old.conf", "vmq.passwd", "vmq.acl", "cluster.yaml", "db.url", "kafka.url"} {
		if err := os.WriteFile(name, []byte("username = admin\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile("devices.csv", []byte("name,password\nsensor-17,secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	var lines []string
	walk(newRoot(f), func(c *cobra.Command) {
		for line := range strings.Lines(c.Example) {
			lines = append(lines, strings.TrimSpace(line))
		}
	})
	for _, line := range lines {
		words := strings.Fields(line)
		if len(words) == 0 || words[0] != "mqadmin" {
			t.Errorf("example %q", line)
			continue
		}
		for i, w := range words {
			words[i] = strings.Trim(w, "'")
		}
		if words[1] == "login" || words[1] == "logout" { // they need an identity provider; see sign_on_test.go in package broker
			continue
		}
		if words[1] == "bench" { // it would run for minutes, so it gets only as far as its first connection
			if code, trace := traceCalls(t, strings.Join(words[1:], " ")); code != command.ExitUnreachable {
				t.Errorf("%s: exit %d: %s", line, code, trace)
			}
			continue
		}
		f.Globals, f.IO.In = command.Globals{}, strings.NewReader("password\n")
		if err := f.SaveProfiles(&command.Profiles{Current: "prod", Contexts: map[string]command.Profile{"prod": {Socket: "/s"}}}); err != nil {
			t.Fatal(err)
		}
		ctx := t.Context()
		isWorker := slices.Contains(words, "--") // it runs until it is interrupted, and has no result
		if isWorker {
			ctx = working
		}
		if code := execute(ctx, f, words[1:]); code != 0 {
			t.Errorf("%s: exit %d: %s", line, code, stderr)
		}
		if f.IO.In = strings.NewReader("password\n"); !isWorker {
			checkAPIFormat(t, f, words[1:])
		}
	}
	protoregistry.GlobalFiles.RangeFilesByPackage("mqadmin.v1", func(fd protoreflect.FileDescriptor) bool {
		for i := range fd.Services().Len() {
			for j := range fd.Services().Get(i).Methods().Len() {
				name := string(fd.Services().Get(i).Methods().Get(j).Name())
				if _, ok := called.Load(name); !ok && name != "ProduceJobs" { // only the package api/producer needs it
					t.Errorf("no example calls %s", name)
				}
			}
		}
		return true
	})
}

func TestHelpPages(t *testing.T) {
	for _, words := range []string{"", "cluster", "cluster join", "cluster leave", "session show", "session disconnect", "metrics show", "exit-codes"} {
		f, out, _ := clitest.Factory(t, &clitest.API{})
		if code := execute(t.Context(), f, append(strings.Fields(words), "--help")); code != 0 {
			t.Errorf("%s: exit %d", words, code)
		}
		clitest.Golden(t, filepath.Join("help", strings.ReplaceAll("mqadmin "+words, " ", "_")+".txt"), out.String())
	}
}

func TestAnInterruptedCommandSaysSo(t *testing.T) {
	for cause, want := range map[string]int{"interrupt signal received": 130, "terminated signal received": 143} {
		ctx, cancel := context.WithCancelCause(t.Context())
		f, _, stderr := clitest.Factory(t, &clitest.API{JoinClusterFunc: func(*pb.JoinClusterRequest, func(*pb.JoinClusterResponse)) error {
			cancel(errors.New(cause))
			<-ctx.Done()
			return ctx.Err()
		}})
		if code := execute(ctx, f, []string{"cluster", "join", "a@h"}); code != want {
			t.Errorf("exit %d, want %d: %s", code, want, stderr)
		}
	}
}

// Package command tests the default places, at which this machine may have a broker.
func TestWithoutABrokerTheErrorNamesTheSocket(t *testing.T) {
	t.Chdir(t.TempDir())
	var stderr bytes.Buffer
	code := Run(t.Context(), []string{"/usr/bin/vmq-admin", "cluster", "show", "--socket=admin.sock"}, System{
		In: strings.NewReader(""), Out: &bytes.Buffer{}, Err: &stderr, Getenv: func(string) string { return "" },
	})
	if code != command.ExitUnreachable || !strings.Contains(stderr.String(), "admin.sock") {
		t.Errorf("exit %d: %s", code, &stderr)
	}
	if code := Run(t.Context(), nil, System{Out: &bytes.Buffer{}, Err: &stderr}); code != 0 {
		t.Errorf("no arguments at all: exit %d", code)
	}
}
