package cli

import (
	"strings"

	"github.com/mqadmin/mqadmin/internal/cli/command"
)

// checkGuesses runs the lines that users guess, and those that are easily misread, as a script would.
func (c *contractCluster) checkGuesses() {
	for _, step := range []string{"connect g1 g2", "session disconnect g1", "session disconnect g2", "context add guess socket=/guess"} {
		c.prepare(step)
	}
	c.await("two offline sessions", func() bool { return c.execute("session show is_online=false --jq .summary.total", "").stdout == "2\n" })
	for _, want := range []commandResult{
		{line: "session list", stdout: "g2"},
		{line: "node list", stdout: "n2@127.0.0.1"},
		{line: "session inspect g1", stdout: "n2@127.0.0.1"},
		{line: "session inspect client_id=g1", stdout: "n2@127.0.0.1"},
		{line: "subscription add g1 guess 2"},
		{line: "pub -t guess message=m qos=2 retain=true"},
		{line: "queue show g1 --qos --no-headers", stdout: "2"},
		{line: "queue list --no-headers", stdout: "g1\t\tn2@127.0.0.1\tfalse\t1\n", stderr: "showing 1 of 1"},
		{line: "topic show", stdout: "guess"},
		{line: "dlq show", stderr: "no dead letters"},
		{line: "pub -t guess -m hello", code: command.ExitUsage, stderr: "-m is the mountpoint"},
		{line: "retain delete topic=guess --must-change"},
		{line: "session reauthorize user=ann g1", stdout: "Unchanged"},
		{line: "subscriptions delete g1 guess --must-change"},
		{line: "session delete offline_since>30d --dry-run", stdout: "2 sessions", stderr: "less than 30 days ago"},
		{line: "session delete g1 --node={n1}", stdout: "Nothing changed"},
		{line: "session disconnect g1 -c --node={n1}", stdout: "Nothing changed"},
		{line: "session delete g1", stdout: "Deleted 1 session"},
		{line: "session delete client_id=~^", stdout: "Deleted 1 session", stderr: "confirm with --yes"},
		{line: "user create gus --password-stdin"},
		{line: "user list", stdout: "gus"},
		{line: "users show --all", stdout: "gus"},
		{line: "user delete user=gus --dry-run node={n2}", stdout: "1 user", stderr: "not limited to n2"},
		{line: "user remove gus --must-change"},
		{line: "context delete guess --must-change"},
		{line: "config set max_client_id_size=77 --persist"},
		{line: "config get max_client_id_size node={n2}", stdout: "on every member"},
		{line: "config reset max_client_id_size --global --must-change"},
		{line: "node drain node={n2} --dry-run", stdout: "n2@127.0.0.1"},
		{line: "cluster leave {n2} --dry-run", stderr: "stays in the cluster"},
		{line: "ban add user=a --for 30d"},
		{line: "ban add user=b expires=30d"},
		{line: `ban list --jq [.bans[]|(.expires_at[:19]+"Z"|fromdate)-now|./86400|round]`, stdout: "[30,30]"},
		{line: "cluster apply {dir}/cluster.yaml --prune", stderr: "confirm with --yes"},
		{line: "ban rm user=mallory --must-change"},
		{line: "events --since 1d", stdout: "g1"},
		{line: "api-key create guess -o csv", stdout: "key,id\r\n"},
		{line: "backup list --socket={new}", code: command.ExitUsage, stderr: `"list" is not a command`},
		{line: "backup new --socket={new}", code: command.ExitUnreachable, stderr: `"new" is not a command`},
	} {
		got := c.executeWords(strings.Fields(c.expand(want.line)), "password", func(f *command.Factory) { f.IO.ErrTTY = false })
		if got.code != want.code || !strings.Contains(got.stdout, want.stdout) || !strings.Contains(got.stderr, want.stderr) {
			c.t.Errorf("got %s\nwant %s", got, want)
		}
	}
}
