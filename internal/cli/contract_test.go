package cli

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/mqadmin/mqadmin/internal/admin/effect"
	"github.com/mqadmin/mqadmin/internal/admin/rest"
	"github.com/mqadmin/mqadmin/internal/base/pipe"
	"github.com/mqadmin/mqadmin/internal/cli/command"
)

// The tests in this file check the contract for scripts, which docs/guides/scripting.md describes.

// commandKind is what a command does.
type commandKind int

const (
	reads     commandKind = iota + 1 // changes nothing, and prints one result
	streams                          // changes nothing, and prints results until it ends
	fails                            // only explains why it is not supported
	converges                        // reaches a goal, so a second run changes nothing
	repeats                          // acts each time
)

// commandScope is what --all-nodes does.
type commandScope int

const (
	wholeCluster commandScope = iota + 1 // nothing, because the command covers all nodes anyway
	perNode                              // runs the command on every node
	oneNode                              // is refused, because the command works on one node at a time
	noNode                               // is refused, because the command needs no broker
)

type contractCase struct {
	line, stdin string
	// kind and scope follow from the marks of the command, unless they are set.
	kind  commandKind
	scope commandScope
	// before are the steps that give the command something to do.
	before []string
	// shows is a command whose output the change alters. It is empty if no command shows the change.
	shows string
	// stop is a command that ends a stream.
	stop string
}

const howToAddCase = `%s changes something, so it needs a case in contractCases (internal/cli/contract_cases_test.go):
	{line: "%[1]s ...", before: []string{"A STEP THAT GIVES IT SOMETHING TO DO"}, shows: "READING COMMAND"},
Add kind: repeats if it acts each time. It also needs a dry_run field in its request, and a call of f.Changed, command.Do or f.SetChanged.`

// completeCases returns contractCases with the facts that the commands declare. A reading command without a case gets its
// first example as one, which runs before the cases that take the cluster apart.
func completeCases(t *testing.T) []contractCase {
	t.Helper()
	root, cases, hasCase := Tree(), contractCases(), map[*cobra.Command]bool{}
	for i, c := range cases {
		cmd, _, err := root.Find(strings.Fields(c.line))
		if err != nil || command.IsGroup(cmd) {
			t.Fatalf("%s: the command is unknown (%v)", c.line, err)
		}
		cases[i], hasCase[cmd] = c.withMarks(cmd), true
	}
	var examples []contractCase
	walk(root, func(cmd *cobra.Command) {
		switch {
		case !cmd.Runnable() || command.IsGroup(cmd) || cmd.Name() == "help" || hasCase[cmd]:
		case command.SameAs(cmd) != "": // TestSpellingsAreEqual compares it with its original
		case pathOf(cmd) == "group work": // its output is that of another program; see TestGroupWork in test/workers
		case pathOf(cmd) == "login", pathOf(cmd) == "logout": // they need an identity provider; see sign_on_test.go in package broker
		case pathOf(cmd) == "bench": // it does not use the admin API; see bench_test.go in test/clustertest
		case cmd.Flag("dry-run") != nil:
			t.Errorf(howToAddCase, pathOf(cmd))
		default:
			examples = append(examples, contractCase{line: firstExample(cmd)}.withMarks(cmd))
		}
	})
	return slices.Insert(cases, slices.IndexFunc(cases, func(c contractCase) bool { return c.line == "node cordon" }), examples...)
}

// firstExample returns the first example in a command's help, without the program's name and the shell's quotes.
func firstExample(cmd *cobra.Command) string {
	line, _, _ := strings.Cut(cmd.Example, "\n")
	return strings.ReplaceAll(strings.TrimPrefix(line, "  mqadmin "), "'", "")
}

func (c contractCase) withMarks(cmd *cobra.Command) contractCase {
	kind, scope := reads, wholeCluster
	if cmd.Flag("dry-run") != nil {
		kind = converges
	}
	switch {
	case !command.AsksBroker(cmd):
		scope = noNode
	case command.IsForOneNode(cmd):
		scope = oneNode
	case !cmd.Flag("all-nodes").Hidden:
		scope = perNode
	}
	c.kind, c.scope = cmp.Or(c.kind, kind), cmp.Or(c.scope, scope)
	return c
}

// Unlike TestContract, this test also runs with -short.
func TestEveryCommandHasAContractCase(t *testing.T) { completeCases(t) }

func isChanging(r rest.Route) bool {
	readingPosts := []protoreflect.Name{"CheckCluster", "DiffConfig", "TestSink", "VerifyNode", "WatchMessages"}
	return r.Method != http.MethodGet && !slices.Contains(readingPosts, r.Call.Name())
}

// The package client recognizes a change by that field.
func TestEveryChangingCallHasADryRun(t *testing.T) {
	for _, r := range rest.Routes() {
		if isChanging(r) && effect.DryRunField(r.Call.Input()) == nil {
			t.Errorf("%s has no field dry_run; add it, or add the call to readingPosts if it changes nothing", r.Call.Input().Name())
		}
	}
}

func TestContract(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	cluster := startContractCluster(t)
	cluster.checkGuesses()
	cluster.checkLimits()
	cluster.checkReservationSlips()
	cases := completeCases(t)
	for _, c := range cases {
		if c.line == "node stop" { // the last node
			cluster.checkWithoutMajority(cases)
		}
		r := contractRun{contractCluster: cluster, contractCase: c}
		for _, step := range c.before {
			cluster.prepare(step)
		}
		r.checkRefusals()
		r.checkTerminal()
		r.checkClosedPipe()
		switch c.kind {
		case reads, streams:
			r.checkFormats("")
			r.checkAllNodes("")
		case fails:
			if result := r.run("--format=api"); result.code != command.ExitFailed || !strings.HasPrefix(result.stderr, `{"error":`) {
				t.Errorf("expected an error object: %s", result)
			}
		default:
			r.checkChange()
		}
	}
	cluster.checkAllRoutesWereWalked()
}

// contractRun checks one case.
type contractRun struct {
	*contractCluster
	contractCase
}

// run runs the case's command with further flags.
func (r contractRun) run(flags string) commandResult {
	if r.stop == "" {
		return r.execute(r.line+" "+flags, r.stdin)
	}
	done := make(chan commandResult, 1)
	go func() { done <- r.execute(r.line+" "+flags, r.stdin) }()
	r.await("the stream to end", func() bool { return len(done) > 0 || r.hasStream() })
	r.execute(r.stop, "")
	return <-done
}

// hasStream reports whether the broker has a stream that the case's stop command would end.
func (r contractRun) hasStream() bool {
	return r.execute(r.stop+" --dry-run --jq .changed", "").stdout == "true\n"
}

// succeed runs the command and expects a result. A check that comes out false has a result too.
func (r contractRun) succeed(flags string) commandResult {
	result := r.run(flags)
	if result.code != command.ExitOK && (result.code != command.ExitCheck || r.kind != reads) {
		r.t.Errorf("expected success: %s", result)
	}
	return result
}

// checkClosedPipe checks that a command succeeds although the reader of its output has exited.
func (r contractRun) checkClosedPipe() {
	line := r.line
	switch r.kind {
	case fails:
		return
	case reads, streams:
	default:
		line += " --dry-run"
	}
	reader, writer, err := os.Pipe()
	r.check(err)
	defer writer.Close()
	r.check(reader.Close())
	result := r.executeWords(strings.Fields(r.expand(line)), r.stdin, func(f *command.Factory) {
		f.IO.Pipe = pipe.Wrap(writer).(*pipe.Writer)
		f.IO.Out = f.IO.Pipe
	})
	if result.code != command.ExitOK && (result.code != command.ExitCheck || r.kind != reads) {
		r.t.Errorf("expected success with a closed pipe: %s", result)
	}
	if r.stop != "" { // the command does not wait for the broker, which allows only one such stream
		r.await("the broker to end the stream", func() bool { return !r.hasStream() })
	}
}

// checkFormats checks --format api, --jq and --no-headers.
func (r contractRun) checkFormats(flags string) {
	result := r.succeed(flags + " --format=api")
	if lines := strings.Count(result.stdout, "\n"); lines == 0 || lines > 1 && r.kind != streams {
		r.t.Errorf("expected one line: %s", result)
	}
	for line := range strings.Lines(result.stdout) {
		var object map[string]any
		err := json.Unmarshal([]byte(line), &object)
		if err == nil {
			err = checkKeys(object)
		}
		if err != nil {
			r.t.Errorf("%v: %s", err, result)
		}
	}
	if result := r.succeed(flags + " --jq type"); !strings.HasPrefix(result.stdout, "object\n") {
		r.t.Errorf("expected the word object: %s", result)
	}
	if result := r.succeed(flags + " --no-headers"); regexp.MustCompile(`(?m)^(\+-|\| )`).MatchString(result.stdout) {
		r.t.Errorf("expected bare rows: %s", result)
	}
}

// snakeCase also matches the names of nodes, which are the keys of some maps.
var snakeCase = regexp.MustCompile(`^[a-z][a-z0-9_]*(@[0-9.]+)?$`)

// checkKeys checks at any depth that keys are in snake_case and times in RFC 3339.
func checkKeys(value any) (err error) {
	items, _ := value.([]any)
	object, _ := value.(map[string]any)
	for key, v := range object {
		if !snakeCase.MatchString(key) {
			return fmt.Errorf("the key %q is not in snake_case", key)
		}
		if v != nil && (command.IsTimeField(key) || key == "time" || key == "since") {
			if _, err := time.Parse(time.RFC3339, fmt.Sprint(v)); err != nil {
				return fmt.Errorf("%s is not in RFC 3339: %w", key, err)
			}
		}
		items = append(items, v)
	}
	for i := 0; i < len(items) && err == nil; i++ {
		err = checkKeys(items[i])
	}
	return err
}

func (r contractRun) checkAllNodes(flags string) {
	flags += " --all-nodes"
	switch r.scope {
	case wholeCluster:
		r.succeed(flags)
	case perNode: // n2 may lack what the case has prepared on n1
		result := r.run(flags + " --jq [.nodes[].node]")
		if result.stdout != r.expand(`["{n1}","{n2}"]`+"\n") || result.code != command.ExitOK && (result.code != command.ExitPartial || r.kind == reads) {
			r.t.Errorf("expected a result for each node: %s", result)
		}
	case oneNode, noNode:
		if result := r.run(flags); result.code != command.ExitUsage {
			r.t.Errorf("expected a usage error: %s", result)
		}
	}
}

// show returns the part of the state that the command changes.
func (r contractRun) show() string {
	if r.shows == "" {
		return ""
	}
	return r.execute(r.shows, "").stdout
}

func (r contractRun) checkChange() {
	const outcome = " --jq [.changed,.dry_run]"
	var plan commandResult
	r.await("a dry run that reports a change: "+r.line, func() bool { plan = r.run("--dry-run" + outcome); return plan.stdout == "[true,true]\n" }, &plan)
	before := r.show()
	r.checkFormats("--dry-run")
	r.checkAllNodes("--dry-run")
	if result := r.succeed("--dry-run"); !regexp.MustCompile(`(?i)would|dry run`).MatchString(result.text()) || !strings.ContainsAny(result.text(), "123456789") {
		r.t.Errorf("expected a number of things that would change: %s", result)
	}
	r.checkCommandSlips()
	r.checkRouteSlips()
	if after := r.show(); after != before {
		r.t.Errorf("%s: a dry run or a slip has changed the output of %q from\n%sto\n%s", r.line, r.shows, before, after)
	}
	if result := r.succeed("--must-change" + outcome); result.stdout != "[true,false]\n" {
		r.t.Errorf("expected a change after the dry runs: %s", result)
	}
	if r.shows != "" {
		r.await(r.line+" to change the output of "+r.shows, func() bool { return r.show() != before })
	}
	switch r.kind {
	case repeats:
		r.succeed("")
	case converges:
		if result := r.succeed(""); !regexp.MustCompile(`(?i)(nothing|no setting) changed`).MatchString(result.text()) {
			r.t.Errorf("expected the second run to say that nothing changed: %s", result)
		}
		if result := r.run("--must-change"); result.code != command.ExitFailed || !strings.Contains(result.stderr, "nothing to change") {
			r.t.Errorf("expected --must-change to fail: %s", result)
		}
		for flags, want := range map[string]string{"": "[false,false]\n", "--dry-run": "[false,true]\n"} {
			if result := r.succeed(flags + outcome); result.stdout != want {
				r.t.Errorf("expected %sfrom a repeated command: %s", want, result)
			}
		}
	default:
	}
}

// checkLimits checks where "nothing changed" ends, and the meaning of --all-nodes for errors and figures.
func (c *contractCluster) checkLimits() {
	const listener, webhook = "listener start address=127.0.0.1 port={port}", "webhooks register hook=on_client_gone endpoint=http://127.0.0.1:1"
	for _, step := range []string{listener, webhook, "api-key add scope=metrics key=limits-0123456789abcdef", "connect own", "subscriptions add own a 1"} {
		c.prepare(step)
	}
	for _, want := range []commandResult{
		{line: listener + " --max_connections=7", code: command.ExitFailed},
		{line: listener + " --node={n2} --dry-run", code: command.ExitFailed, stderr: "in use"},
		{line: webhook + " --response_timeout=7", code: command.ExitFailed},
		{line: "api-key delete key=limits-0123456789abcdef", code: command.ExitFailed},
		{line: "cluster leave node=other@127.0.0.1 --cancel", code: command.ExitFailed},
		{line: "cluster leave node=other@127.0.0.1 -k", code: command.ExitFailed, stderr: "not a member"},
		{line: "cluster remove other@127.0.0.1 --yes", code: command.ExitFailed, stderr: "not a member"},
		{line: "session disconnect client_id=own --node={n1}", stdout: "Nothing changed"},
		{line: "session disconnect client_id=own user== --node={n2} --dry-run", stdout: "1 client"},
		{line: "session disconnect client_id=own -m --dry-run", code: command.ExitUsage},
		{line: "session delete --offline-for 1m --dry-run", stdout: "at least 1 minute"},
		{line: "node safe-to-stop --delay=1ms", code: command.ExitCheck},
		{line: "node safe-to-stop --delay=-1s", code: command.ExitUsage},
		{line: "node cordon"},
		{line: "node drain --node={n2}", code: command.ExitFailed, stderr: "n1@127.0.0.1 is cordoned"},
		{line: "node drain --node={n2} --yes --dry-run", stdout: "disconnect 1 client"},
		{line: "node cordon --node={n2} --must-change"},
		{line: "doctor --nagios -t 30", code: 2, stdout: "MQADMIN CRITICAL"},
		{line: "doctor --nagios --timeout 30s -o api", code: 2, stdout: `"problems":`},
		{line: "node uncordon --all-nodes"},
		{line: "doctor --nagios --socket={new}", code: 2, stdout: "MQADMIN CRITICAL"},
		{line: "doctor --no-such-flag --nagios", code: 3, stdout: "MQADMIN UNKNOWN"},
		{line: "cluster join {cluster}", stderr: "nothing changed"},
		{line: "cluster join n1@127.0.0.1:1", code: command.ExitFailed},
		{line: "cluster rebalance --tolerance=101", code: command.ExitUsage},
		{line: "show no_such_setting --all-nodes", code: command.ExitUsage},
		{line: "set max_client_id_size=many --all-nodes", code: command.ExitUsage},
		{line: "config reset key=no_such_setting --all-nodes", code: command.ExitUsage},
		{line: "config show app=no_such_app --all-nodes", code: command.ExitUsage},
		{line: "log level logger=console level=loud --all-nodes", code: command.ExitUsage},
		{line: "metrics show no_such_metric --all-nodes", code: command.ExitUsage},
		{line: "plugin enable --name=no_such_plugin --all-nodes", code: command.ExitUsage, stderr: "no_such_plugin"},
		{line: "plugin enable --name=no_such_plugin --all", code: command.ExitFailed},
		{line: "bridge stop name=no_such_bridge --all-nodes", code: command.ExitUsage},
		{line: "ban show --all-nodes --node={n2}", code: command.ExitUsage},
		{line: "node status --all-nodes --jq [.nodes[].response|[.num_online,.num_subscriptions]]", stdout: "[[0,0],[1,1]]"},
		{line: "clients kick own --dry-run", stdout: "1 connection would be closed"},
		{line: "session disconnect client-id=own -c", stderr: "1 connection was closed; 1 session was deleted"},
		{line: "listener delete address=127.0.0.1 port={port}", stdout: "Done", stderr: "1 listener was deleted"},
	} {
		if got := c.execute(want.line, ""); got.code != want.code || !strings.Contains(got.stdout, want.stdout) || !strings.Contains(got.stderr, want.stderr) {
			c.t.Errorf("got %s\nwant %s", got, want)
		}
	}
}
