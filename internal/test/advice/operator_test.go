package advice

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/protojson"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
	"github.com/mqadmin/mqadmin/internal/cli"
	"github.com/mqadmin/mqadmin/internal/cli/command"
)

// patience limits each wait. It exceeds the quarter of an hour for which a past event stays a finding.
const patience = 20 * time.Minute

// operator runs mqadmin, and knows the cluster only through it.
type operator struct {
	t    *testing.T
	kind finding.Kind
	// dial connects to the node on which the operator works. If it is nil, socket is used.
	dial   func(context.Context) (grpc.ClientConnInterface, error)
	socket string
	// pause is the first interval between two looks.
	pause time.Duration
	// limit is the longest time for which the operator waits.
	limit time.Duration
	// onPause is called between two looks. describe returns details for a failure.
	onPause  func()
	describe func() string
	// hasFollowed is set once the row has acted on the advice.
	hasFollowed bool
}

func (o *operator) fail(format string, args ...any) {
	o.t.Helper()
	o.t.Fatalf("%s\n%s", fmt.Sprintf(format, args...), o.describe())
}

// check ends the test if err is not nil.
func (o *operator) check(err error) {
	o.t.Helper()
	if err != nil {
		o.fail("%v", err)
	}
}

// await waits until condition returns nil. The pauses grow, because each look costs processor time.
func (o *operator) await(what string, condition func() error) {
	o.t.Helper()
	for began := time.Now(); ; o.onPause() {
		err := condition()
		if err == nil {
			return
		}
		if time.Since(began) > o.limit {
			o.fail("waiting until %s: %v", what, err)
		}
		time.Sleep(max(o.pause, time.Since(began)/8))
	}
}

// result is the outcome of a command.
type result struct {
	stdout, stderr string
	code           int
}

// try runs a command line as a script would.
func (o *operator) try(line string) result {
	o.t.Helper()
	return o.execute(line, false)
}

// execute answers the questions on a terminal with yes.
func (o *operator) execute(line string, onTerminal bool) result {
	o.t.Helper()
	words, err := splitWords(line)
	if err != nil || len(words) == 0 || words[0] != "mqadmin" {
		o.fail("%q is not a command line of mqadmin: %v", line, err)
	}
	var stdout, stderr strings.Builder
	env := map[string]string{command.SocketEnv: o.socket}
	code := cli.Run(o.t.Context(), words, cli.System{
		In: strings.NewReader("yes\n"), Out: &stdout, Err: &stderr, InTTY: onTerminal, OutTTY: onTerminal,
		Dial: o.dial, Getenv: func(key string) string { return env[key] },
	})
	return result{stdout.String(), stderr.String(), code}
}

// run runs a command line that must succeed, and returns all that it printed.
func (o *operator) run(line string) string {
	o.t.Helper()
	r := o.try(line)
	if r.code != 0 {
		o.fail("%s: %+v", line, r)
	}
	return r.stdout + r.stderr
}

// splitWords splits a line as a POSIX shell does. It rejects characters that a shell would interpret.
func splitWords(line string) (words []string, err error) {
	var word []rune
	isQuoted, isEscaped := false, false
	for _, r := range line + " " {
		switch {
		case isEscaped:
			word, isEscaped = append(word, r), false
		case r == '\'':
			isQuoted = !isQuoted
		case isQuoted:
			word = append(word, r)
		case r == '\\':
			isEscaped = true
		case r == ' ':
			words, word = append(words, string(word)), nil
		case strings.ContainsRune("$`\"*?[]<>|&;(){}\n", r):
			return nil, fmt.Errorf("%q is not quoted", r)
		default:
			word = append(word, r)
		}
	}
	if isQuoted {
		return nil, errors.New("a quote is not closed")
	}
	return words, nil
}

// advice is a finding as the operator sees it.
type advice struct {
	o                   *operator
	kind                finding.Kind
	text, help, command string
}

func (a advice) String() string { return fmt.Sprintf("\n\t%s: %s. %s", a.kind, a.text, a.help) }

// askDoctor returns the problems that doctor reports.
func (o *operator) askDoctor() (found []advice, err error) {
	r, resp := o.try("mqadmin doctor --format api"), &pb.CheckClusterResponse{}
	if err := protojson.Unmarshal([]byte(r.stdout), resp); err != nil || resp.GetNodes() == 0 {
		return nil, fmt.Errorf("doctor: %+v", r)
	}
	for _, p := range resp.GetProblems() {
		found = append(found, advice{o, finding.Kind(p.GetKind()), p.GetText(), remedy.JoinAdvice(p), p.GetCommand()})
	}
	return found, nil
}

func (o *operator) inspectGroup() (*pb.Group, error) {
	name := "billing"
	if o.kind == finding.GroupHistory {
		name = "history"
	}
	return o.inspectNamedGroup(name)
}

func (o *operator) inspectNamedGroup(name string) (*pb.Group, error) {
	r, resp := o.try("mqadmin group inspect --format api name="+name), &pb.InspectGroupResponse{}
	if err := protojson.Unmarshal([]byte(r.stdout), resp); err != nil || resp.GetGroup() == nil {
		return nil, fmt.Errorf("group inspect: %+v", r)
	}
	return resp.GetGroup(), nil
}

// listFindings asks the command that reports the row's kind.
func (o *operator) listFindings() (found []advice, err error) {
	// The group billing has no sink or shell worker, and a retired group ends with its finding.
	ofOtherGroups := []finding.Kind{finding.GroupSinkUnavailable, finding.GroupFailing, finding.GroupRetired, finding.GroupHistoryShort}
	if !o.kind.IsOfGroup() || slices.Contains(ofOtherGroups, o.kind) {
		return o.askDoctor()
	}
	inspect := o.inspectGroup
	if o.kind == finding.GroupSinkSlow || o.kind == finding.GroupSinkUnordered { // doctor has them as notes
		inspect = func() (*pb.Group, error) { return o.inspectNamedGroup("orders") }
	}
	g, err := inspect()
	for _, f := range g.GetVerdict() {
		found = append(found, advice{o, finding.OfGroup(f.GetKind()), f.GetText(), remedy.JoinAdvice(f), f.GetCommand()})
	}
	return found, err
}

func (o *operator) lookForFinding() (advice, error) {
	found, err := o.listFindings()
	if i := slices.IndexFunc(found, func(a advice) bool { return a.kind == o.kind }); i >= 0 {
		return found[i], nil
	}
	return advice{}, errors.Join(err, fmt.Errorf("the findings are %v", found))
}

// find waits until the row's finding is reported.
func (o *operator) find() (a advice) {
	o.t.Helper()
	o.await("the finding appears", func() (err error) {
		a, err = o.lookForFinding()
		return err
	})
	o.t.Log(a)
	return a
}

// expectGone waits until the row's finding is gone.
func (o *operator) expectGone() {
	o.t.Helper()
	if !o.hasFollowed {
		o.t.Fatal("the row has not followed any advice")
	}
	o.await("the finding is gone", func() error {
		found, err := o.listFindings()
		if slices.ContainsFunc(found, func(a advice) bool { return a.kind == o.kind }) {
			return fmt.Errorf("the findings are %v", found)
		}
		return err
	})
}

// expectQuiet waits until doctor reports nothing but the given kinds.
func (o *operator) expectQuiet(except ...finding.Kind) {
	o.t.Helper()
	o.await("doctor is quiet", func() error {
		found, err := o.askDoctor()
		if found = slices.DeleteFunc(found, func(a advice) bool { return slices.Contains(except, a.kind) }); len(found) > 0 {
			return fmt.Errorf("it reports %v", found)
		}
		return err
	})
}

// expectWords checks that the finding says what the row goes on to do.
func (a advice) expectWords(words string) {
	a.o.t.Helper()
	if !strings.Contains(a.text+" "+a.help, words) {
		a.o.fail("the finding does not say %q: %v", words, a)
	}
}

// begin checks that the finding does not go away by itself before the first action. Otherwise any advice would pass.
func (a advice) begin() {
	a.o.t.Helper()
	if a.o.hasFollowed {
		return
	}
	time.Sleep(5 * a.o.pause)
	if _, err := a.o.lookForFinding(); err != nil {
		a.o.fail("the finding went away before the operator acted: %v", err)
	}
	a.o.hasFollowed = true
}

// runCommand types the advised command on a terminal, as it is printed.
func (a advice) runCommand() {
	a.o.t.Helper()
	a.begin()
	if r := a.o.execute(a.command, true); r.code != 0 {
		a.o.fail("%s: %+v", a.command, r)
	}
}

// look runs an advised command that only explains the problem, and checks that it shows what the operator needs to know.
func (a advice) look(want string) {
	a.o.t.Helper()
	if r := a.o.try(a.command); !strings.Contains(r.stdout+r.stderr, want) {
		a.o.fail("%s does not show %q: %+v", a.command, want, r)
	}
}

// do performs an action that only a person can take, and that the finding asks for with these words.
func (a advice) do(words string, action func()) {
	a.o.t.Helper()
	a.expectWords(words)
	a.begin()
	action()
}

// doAtOnce is do for a condition that the row itself keeps bringing about, so that a second look would prove nothing.
func (a advice) doAtOnce(words string, action func()) {
	a.o.t.Helper()
	a.wait(words)
	action()
}

// wait follows a finding that needs no action, and that says so with these words.
func (a advice) wait(words string) {
	a.o.t.Helper()
	a.expectWords(words)
	a.o.hasFollowed = true
}
