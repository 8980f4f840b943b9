package cli

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"google.golang.org/protobuf/proto"

	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/test/clitest"
)

// listGrammarFaults returns the ways in which a command breaks the rules of "mqadmin help grammar". The names that it
// excuses were released before these rules. Do not add to them.
func listGrammarFaults(cmd *cobra.Command) (faults []string) {
	check := func(isBroken bool, excused, fault string) {
		if isBroken && !slices.Contains(strings.Split(excused, ","), pathOf(cmd)) {
			faults = append(faults, pathOf(cmd)+": "+fault)
		}
	}
	name, depth := cmd.Name(), len(strings.Fields(pathOf(cmd)))
	if depth == 0 || !cmd.Runnable() || cmd.Parent().GroupID == compatSection {
		return nil
	}
	if cmd.GroupID == compatSection || cmd.GroupID == manifestSection {
		check(!strings.Contains(newCompatTopic().Long, "\n  "+name+" "), "", "it is missing from help compat")
		return faults
	}
	check(depth == 1 && cmd.GroupID == "", "", "it has no section in the help")
	check(depth == 1 && !command.IsGroup(cmd), "backup,bench,console,doctor,events,login,logout,migrate,pub,sub,top,version,whoami", "a verb needs a noun")
	check(depth == 1 && command.Singular(name) != name, "events,losses,metrics,routes,subscriptions,webhooks", "a noun is singular")
	check(depth > 1 && cmd.HasSubCommands(), "log show,session disconnect,webhooks cache", "a verb has no subcommands")
	check(!regexp.MustCompile(`^[a-z]+(-[a-z]+)*$`).MatchString(name), "trace stop_all", "a name has lower-case words and hyphens")
	check(command.IsVerb(name) && !slices.Contains([]string{"show", "inspect", "add", "set", "delete"}, name),
		"api-key create,backup create,cluster remove,config describe,config get,context list,context remove,node status,routes list,"+
			"subscriptions del,subscriptions list", "use the verb show, inspect, add, set or delete")
	check((name == "show" || name == "inspect") && cmd.Flag("dry-run") != nil, "webhooks cache show", "this verb changes nothing")
	check(regexp.MustCompile(`--all([^-]|$)`).MatchString(cmd.Long+cmd.Example), "", "teach --all-nodes, --no-limit or --persist")
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		check(f.Name == "username", "session reauthorize", "call the key user")
		check(f.Name == "topic" && f.Shorthand != "t", "", "-t is the topic")
		check(f.Shorthand == "m" && f.Name != "mountpoint", "listener show,plugin disable,plugin enable", "-m is the mountpoint")
		check(f.Name == "name" && !strings.Contains(cmd.Use, "[name=]") && !strings.Contains(cmd.Use, "[<name>]"), "api-key delete", "the name is a bare word")
		check(f.Value.Type() == "duration" && f.Value.Set("1w2d3min") != nil, "", "a duration has the units min, d and w")
		check(kv.Lookup(cmd, strings.ReplaceAll(f.Name, "-", "_")) != f, "", "- and _ are the same")
	})
	return faults
}

func TestEveryCommandFollowsTheGrammar(t *testing.T) {
	walk(Tree(), func(cmd *cobra.Command) {
		for _, fault := range listGrammarFaults(cmd) {
			t.Error(fault)
		}
	})
}

func TestGrammarFaultsAreFound(t *testing.T) {
	verb := &cobra.Command{Use: "list", Example: "mqadmin widgets list --all", Run: func(*cobra.Command, []string) {}}
	for _, name := range []string{"username", "topic", "name", "a-b", "a_b"} {
		verb.Flags().String(name, "", "")
	}
	verb.Flags().DurationP("max", "m", 0, "")
	noun, loose := command.NewGroup("widgets", "", "", "", verb), &cobra.Command{Use: "do_it", GroupID: programSection, Run: verb.Run}
	Tree().AddCommand(noun, loose)
	for cmd, want := range map[*cobra.Command]int{noun: 2, loose: 2, verb: 8} {
		if faults := listGrammarFaults(cmd); len(faults) != want {
			t.Errorf("want %d faults, got %q", want, faults)
		}
	}
}

func TestOverviewFitsOnAPage(t *testing.T) {
	for _, word := range []string{"--help", "help"} {
		f, text, _ := clitest.Factory(t, &clitest.API{})
		execute(t.Context(), f, []string{word})
		if strings.Count(text.String(), "\n") > 73 || strings.Count(text.String(), "\n  session") != 1 {
			t.Errorf("%s:\n%s", word, text)
		}
	}
}

// "config set node=N" sets a flag, so a setting of that name could not be changed.
func TestNoSettingIsNamedLikeAFlag(t *testing.T) {
	set, _, _ := Tree().Find([]string{"config", "set"})
	for _, key := range config.Keys() {
		if kv.Lookup(set, key) != nil {
			t.Errorf("%s is both a setting and a flag", key)
		}
	}
}

// traceCalls runs a line against an API that always succeeds, and returns the exit code with the requests and the result.
func traceCalls(t *testing.T, line string) (code int, trace string) {
	var mu sync.Mutex
	f, stdout, stderr := clitest.SucceedingFactory(t, func(method string, req proto.Message) {
		mu.Lock()
		defer mu.Unlock()
		trace += fmt.Sprintln(method, req)
	})
	f.Reach = func(context.Context, string, string) (net.Conn, error) { return nil, errors.ErrUnsupported }
	f.IO.In = strings.NewReader("password\n")
	code = executeLine(t.Context(), f, newTree(f), strings.Split(line, " "))
	mu.Lock()
	defer mu.Unlock()
	return code, trace + f.Node + stdout.String() + stderr.String()
}

func TestSpellingsAreEqual(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("cluster.yaml", []byte("users: []\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	groups := [][]string{
		{"session show", "session list", "session ls"},
		{"session show client_id=c1", "session show c1", "session list --client-id c1"},
		{"session show client_id==~c", "session show ~c"},
		{"session show --client_id --limit 5", "session show --client_id limit=5"},
		{"session show --all", "session show --no-limit", "session show no_limit=true"},
		{"sessions list", "sessions ls"},
		{"doctor", "health"},
		{"tls show", "cert show", "certificates list"},
		{"dead-letter show", "dlq show"},
		{"retain show", "retained list"},
		{"session disconnect c1", "session kick c1"},
		{"session inspect client-id=c1", "session inspect c1", "session inspect client_id=c1"},
		{"session disconnect client-id=c1 -c -m x", "session disconnect c1 cleanup=true -m x", "session disconnect -cm x c1"},
		{"session delete user=ann", "session delete --user ann", "session rm --username=ann", "session del username=ann"},
		{"session delete --offline-for 336h", "session delete offline_for=2w"},
		{"session reauthorize username=ann client-id=c1", "session reauthorize c1 user=ann", "session reauthorize --user ann c1"},
		{"user show", "users list", "user show --all", "user show --no-limit"},
		{"user delete name=ann", "user remove ann", "user delete user=ann", "user delete --username ann"},
		{"acl show user=ann", "acls list ann"},
		{"subscriptions del c1 a", "subscriptions delete c1 a", "subscription rm c1 -t a"},
		{"webhooks register hook=on_publish endpoint=http://127.0.0.1:1", "webhook add on_publish endpoint=http://127.0.0.1:1"},
		{"pub topic=x message=qos=0 --qos 2", "pub -t x --message qos=0 qos=2", "pub x message=qos=0 -q2"},
		{"retain delete -t x", "retain delete topic=x", "retain delete x", "retain delete -yt x", "-o human retain rm x"},
		{"node drain --node a@h", "node drain node=a@h", "node drain a@h"},
		{"node status", "node inspect"},
		{"cluster leave node=a@h -k", "cluster leave a@h kill-sessions=true", "cluster leave -n a@h -k"},
		{"plugin enable --name=p", "plugin enable p", "plugin enable name=p", "plugins enable plugin=p"},
		{"set a=1 --all", "config set a=1 --persist"},
		{"set a=1 -n a@h", "config set a=1 node=a@h"},
		{"config show -k a", "config show a", "config list key=a"},
		{"apply -f cluster.yaml", "cluster apply cluster.yaml", "cluster apply file=cluster.yaml"},
		{"backup rate=1 --partial", "backup create file=rate=1 partial=true"},
		{
			"trace topic topic=a/# mountpoint=m --for 1m", "trace topic=a/# mountpoint=m --for 1m",
			"trace --for 1m mountpoint=m topic=a/#", "trace topic a/# mountpoint=m",
		},
		{"trace client client-id=a", "trace client-id=a", "trace client_id=a"},
		{"losses show --since 24h", "loss list since=1d --timeout 1min"},
	}
	walk(Tree(), func(cmd *cobra.Command) {
		if original := command.SameAs(cmd); original != "" {
			groups = append(groups, []string{strings.Replace(firstExample(cmd), pathOf(cmd), original, 1), firstExample(cmd)})
		}
	})
	for _, same := range groups {
		_, want := traceCalls(t, same[0])
		for _, line := range same[1:] {
			if code, got := traceCalls(t, line); code != 0 || got != want {
				t.Errorf("%s: exit %d\n%s\n%s:\n%s", line, code, got, same[0], want)
			}
		}
	}
}

// A line that ends in a space has an empty argument, as from an unset variable.
func TestUnclearArgumentsAreRefused(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, line := range []string{
		"session delete ", "session delete user=ann ", "session delete a b", "session delete a -", "session delete is_offline",
		"session delete --user --dry-run", "session delete --user=", "session delete --user ", "session delete --client_id user=ann",
		"session disconnect a client-id=b", "session show ", "user delete ann user=bob", "queue purge a mountpoint=",
		"node stop ", "node stop now", "node stop node=", "node stop a@h b@h", "node stop node=a@h --node b@h", "cluster leave ",
		"retain delete a topic=b", "config reset ", "config set a=1 node=", "config set a=1 --persist node=a@h",
		"api-key create viewer", "api-key add a-name-that-is-long-enough", "ban add ann", "ban add user=a for=1d expires=2d",
		"ban show address=127.0.0.1:1", "backups list", "backup list", "queue show ", "topic show ", "topic show topic=",
		"backup create rat=1", "backup create",
	} {
		if code, trace := traceCalls(t, line); code != command.ExitUsage {
			t.Errorf("%q: exit %d\n%s", line, code, trace)
		}
	}
}
