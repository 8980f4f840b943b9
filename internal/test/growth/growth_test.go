package growth

import (
	"cmp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/mqadmin/mqadmin/internal/admin/console"
	"github.com/mqadmin/mqadmin/internal/cli"
	"github.com/mqadmin/mqadmin/internal/cli/command"
)

// unmeasuredCommands has the reasons why commands have no row.
var unmeasuredCommands = map[string]string{
	"changes one item": `acl delete, api-key add, api-key create, api-key delete, ban delete, clients kick, group pause, group release, group resume,
		pub, session hand-over, session reauthorize, session unsubscribe, subscriptions add, subscriptions del, sink add, sink delete, sink pause,
		sink resume, sink set, user add, user passwd, user set`,
	"works on the configuration, and not on stored data": `bridge show, bridge start, bridge stop, config diff, describe, log show, set, show,
		config reload, config reset, config show, console, cookie rotate, listener delete, listener restart, listener show, listener start,
		listener stop, log level, log show config, metrics reset, node cordon, node ping, node start, node uncordon, plugin disable,
		plugin enable, plugin show, script load, script reload, script show, script unload, tls check, tls clear-pem-cache, tls show, trace stop_all,
		webhooks cache clear, webhooks cache show, webhooks deregister, webhooks register, webhooks show, whoami`,
	"needs no broker":                     `completion bash, completion fish, completion powershell, completion zsh`,
	"runs for as long as its user wants":  `cluster wait, group wait, group work, node profile, sub, trace client, trace topic`,
	"needs nodes of the previous release": `cluster check-upgrade`,
	"needs another system":                `migrate, sink inspect, sink test`,
	"needs a node that is new, down or stopping; internal/test/scale and make latency measure the moves": `restore, cluster finalize,
		cluster force-leave, cluster join, cluster leave, cluster remove, cluster replace, node release-held, node stop`,
}

// unmeasuredPages has the reasons why pages of the console have no row.
var unmeasuredPages = map[string]string{
	"shows the configuration or the manual": "bridges, settings, setting, sink, manual, manual/{$}, manual/{page}",
	"shows one job":                         "job, kept",
	"is a form that starts a stream":        "messages, trace-client, trace-topic",
}

// checkCoverage expects that each name is either measured or has a reason, and that the reasons name nothing else.
func checkCoverage(t *testing.T, all []string, measured map[string]bool, reasons map[string]string) {
	t.Helper()
	excused := map[string]bool{}
	for _, names := range reasons {
		for name := range strings.SplitSeq(names, ",") {
			name = strings.TrimSpace(name)
			if excused[name] = true; measured[name] || !slices.Contains(all, name) {
				t.Errorf("%q is listed as not measured, but it has a row or does not exist", name)
			}
		}
	}
	for _, name := range all {
		if !measured[name] && !excused[name] {
			t.Errorf("%q has no row; add one in collections.go, or give the reason in this file", name)
		}
	}
}

func listOperations() (all []operation) {
	for _, c := range listCollections() {
		all = append(all, c.operations...)
	}
	return all
}

// nameCommand returns the same name for all spellings of a command.
func nameCommand(cmd *cobra.Command) string {
	return cmp.Or(command.SameAs(cmd), strings.TrimPrefix(cmd.CommandPath(), "mqadmin "))
}

func listCommands(cmd *cobra.Command) (names []string) {
	if command.AsksBroker(cmd) && cmd.HasParent() && command.SameAs(cmd) == "" {
		names = append(names, nameCommand(cmd))
	}
	for _, child := range cmd.Commands() {
		names = append(names, listCommands(child)...)
	}
	return names
}

func TestEveryCommandHasARow(t *testing.T) {
	root, measured := cli.Tree(), map[string]bool{}
	for _, op := range listOperations() {
		if op.line == "" {
			continue
		}
		cmd, _, err := root.Find(strings.Fields(op.line))
		if err != nil {
			t.Fatalf("%s: %v", op.line, err)
		}
		measured[nameCommand(cmd)] = true
	}
	checkCoverage(t, listCommands(root), measured, unmeasuredCommands)
}

func TestEveryPageHasARow(t *testing.T) {
	measured := map[string]bool{}
	for _, op := range listOperations() {
		if path, _, _ := strings.Cut(op.page, "?"); path != "" {
			measured[strings.Replace(path, "/", "{$}", 1)] = true
		}
	}
	checkCoverage(t, console.ListPages(), measured, unmeasuredPages)
}

func TestVerdictOfARow(t *testing.T) {
	const ms = time.Millisecond
	for name, tc := range map[string]struct {
		kind         kind
		small, large cost
		want         string
	}{
		"linear":               {listsAll, cost{cpu: 100 * ms, output: 10}, cost{cpu: 1500 * ms, output: 100}, ""},
		"quadratic":            {changes, cost{cpu: 100 * ms}, cost{cpu: 10_000 * ms}, "takes 100 times"},
		"too short to compare": {reads, cost{cpu: ms}, cost{cpu: 30 * ms}, ""},
		"short, then long":     {reads, cost{cpu: ms}, cost{cpu: 200 * ms}, "takes 20 times"},
		"a list of nothing":    {listsAll, cost{output: 10}, cost{output: 10}, "has not grown"},
		"a growing summary":    {summarizes, cost{output: 10}, cost{output: 100}, "although it is a summary"},
		"a slower first page":  {isConstant, cost{cpu: 20 * ms}, cost{cpu: 100 * ms}, "takes 5 times"},
		"an error":             {reads, cost{}, cost{err: errNoRoute}, errNoRoute.Error()},
	} {
		err := result{row{via: viaCommand, operation: operation{kind: tc.kind}}, tc.small, tc.large}.check()
		if (err == nil) != (tc.want == "") || err != nil && !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%s: got %v, want %q", name, err, tc.want)
		}
	}
}

func TestRowThatOutgrowsMemoryHasItsOwnLimit(t *testing.T) {
	r := row{via: viaREST, operation: operation{kind: changes, outgrowsMemory: true}}
	for growth, isAllowed := range map[time.Duration]bool{maxSteppedGrowth: true, maxSteppedGrowth + 1: false} {
		if err := (result{r, cost{cpu: time.Second}, cost{cpu: growth * time.Second}}).check(); (err == nil) != isAllowed {
			t.Errorf("a growth of %d: got %v", growth, err)
		}
	}
}
