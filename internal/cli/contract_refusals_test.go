package cli

import (
	"context"
	"slices"
	"strings"

	"google.golang.org/grpc"

	"github.com/mqadmin/mqadmin/internal/cli/command"
)

// withoutSocket returns the words of the case without its --socket, so that they go to n1.
func (r contractRun) withoutSocket() []string {
	return slices.DeleteFunc(strings.Fields(r.expand(r.line)), func(w string) bool { return strings.HasPrefix(w, "--socket=") })
}

// checkRefusals runs the command with an unknown argument, without a broker, and with too low a role.
func (r contractRun) checkRefusals() {
	expect := func(code int, adjust func(*command.Factory), more ...string) {
		if result := r.executeWords(append(r.withoutSocket(), more...), r.stdin, adjust); result.code != code || result.stdout != "" {
			r.t.Errorf("expected the exit code %d and no result: %s", code, result)
		}
	}
	asIs := func(*command.Factory) {}
	expect(command.ExitUsage, asIs, "--no-such-flag")
	expect(command.ExitUsage, asIs, "no_such_key=1")
	if r.scope == noNode {
		return
	}
	expect(command.ExitUnreachable, asIs, r.expand("--socket={new}"), "--timeout=1s")
	for role, conn := range r.callers {
		if role == "" || r.kind >= converges {
			expect(command.ExitNotAllowed, func(f *command.Factory) {
				f.Dial = func(context.Context) (grpc.ClientConnInterface, error) { return conn, nil }
			})
		}
	}
}

// checkWithoutMajority runs the commands that cover the cluster while one of its two nodes is down. Each must work or say why
// it cannot, instead of waiting until its time runs out.
func (c *contractCluster) checkWithoutMajority(cases []contractCase) {
	c.await("the loss of the majority", func() bool { return c.execute("cluster show --jq .has_quorum", "").stdout == "false\n" })
	for _, each := range cases {
		if each.scope != wholeCluster || each.kind == streams || strings.HasPrefix(each.line, "cluster wait") { // these wait on purpose
			continue
		}
		result := c.executeWords(contractRun{c, each}.withoutSocket(), each.stdin, func(*command.Factory) {})
		if !slices.Contains([]int{command.ExitOK, command.ExitFailed, command.ExitPartial, command.ExitUnreachable, command.ExitCheck}, result.code) {
			c.t.Errorf("expected a result or a reason without a majority: %s", result)
		}
	}
}
