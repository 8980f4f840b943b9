package clustertest_test

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

// updatePages makes the tests write the output of the commands into the pages.
var updatePages = os.Getenv("UPDATE_GOLDEN") != ""

// operatorPrelude is the reader's shell on one machine. The service is a process of the test, and
// the directories of the package are those of the node.
const operatorPrelude = `set -eo pipefail
dirs=(--config "$DIR/broker.conf" --data-dir "$DIR/data" --run-dir "$DIR/run" --log-dir "$DIR/log")
mqadmin() { command mqadmin --socket "$DIR/run/admin.sock" "$@"; }
systemctl() {
	[ "$1" = start ] || command broker stop "${dirs[@]}" >/dev/null
	[ "$1" = stop ] || command broker start "${dirs[@]}" >/dev/null
}
apt() { systemctl restart; }
tar() {
	words=()
	for word; do
		case $word in
		/) words+=("$DIR") ;;
		etc/mqadmin) words+=(broker.conf vmq.acl) ;;
		var/lib/mqadmin) words+=(data) ;;
		*) words+=("$word") ;;
		esac
	done
	command tar "${words[@]}"
}
`

// operator runs the commands of docs/guides/operate.md on three machines that are directories.
type operator struct {
	t     *testing.T
	dir   string
	nodes map[string]*clustertest.Node // by the end of their address
}

func newOperator(t *testing.T) *operator {
	o := &operator{t: t, dir: t.TempDir(), nodes: map[string]*clustertest.Node{}}
	for _, host := range []string{"123", "124", "125"} {
		n, err := clustertest.New(clustertest.Config{Bin: bin(), Dir: filepath.Join(o.dir, host), Name: "broker@192.168.100." + host})
		if err != nil {
			t.Fatal(err)
		}
		o.nodes[host] = n
		t.Cleanup(func() { _, _ = o.shell(context.Background(), host, "systemctl stop") }) // it may have been stopped
	}
	return o
}

// shell runs commands on a machine and returns their output.
func (o *operator) shell(ctx context.Context, host, commands string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, 3*patience)
	defer cancel()
	commands = strings.ReplaceAll(commands, "/var/lib/mqadmin", o.nodes[host].DataDir())
	for _, n := range o.nodes {
		commands = strings.ReplaceAll(commands, "discovery-node="+n.Name, "discovery-node="+discovery(n))
	}
	cmd := exec.CommandContext(ctx, "bash", "-c", operatorPrelude+commands)
	cmd.Dir = o.dir
	cmd.Env = append(os.Environ(), "DIR="+o.nodes[host].Dir, "PATH="+bin()+string(os.PathListSeparator)+os.Getenv("PATH"))
	out, err := cmd.CombinedOutput()
	text := string(out)
	for _, n := range o.nodes {
		text = strings.ReplaceAll(text, discovery(n), n.Name)
		text = strings.ReplaceAll(text, n.Cluster, strings.TrimPrefix(n.Name, "broker@")+":44053")
	}
	return text, err
}

func (o *operator) do(host, commands string) {
	o.t.Helper()
	if out, err := o.shell(o.t.Context(), host, commands); err != nil {
		o.t.Fatalf("on %s, %s: %v\n%s", host, commands, err, out)
	}
}

// prepare brings about the situation that the text before a block describes.
func (o *operator) prepare(what string) {
	o.t.Helper()
	switch what {
	case "":
	case "without 125":
		o.do("125", "mqadmin node safe-to-stop --wait && systemctl stop") // 124 keeps its reservation for a moment after its restart
		o.do("123", "until mqadmin cluster show | grep '125 | false'; do sleep 0.1; done")
	case "fresh":
		o.install("125")
	case "with 125":
		o.install("125")
		o.do("125", "mqadmin cluster join discovery-node=broker@192.168.100.123")
	case "all lost": // the page has backed up 124
		for _, host := range []string{"125", "123"} {
			o.do(host, "systemctl stop; tar -C / -czf node-"+host+".tar.gz etc/mqadmin var/lib/mqadmin; systemctl start")
			o.do(host, "mqadmin cluster show --wait-ready --timeout 15s")
		}
		o.stopAll()
		o.install("123")
	case "others restored":
		o.restore("125")
		o.restore("124")
	case "only 124 restored":
		o.stopAll()
		o.restore("124")
	case "with oven":
		n := o.nodes["124"]
		c := connect(o.t, who{Addr: n.MQTT, ID: "oven", Version: 5, Durable: true})
		c.subscribe(o.t, "plant/7/#", 1)
		c.close()
		p := connect(o.t, who{Addr: n.MQTT, ID: "probe", Version: 5})
		p.publish(o.t, "plant/7/temperature", "182", 1, false)
		p.publish(o.t, "plant/7/temperature", "183", 0, false) // which does not wait
		p.close()
		awaitSession(o.t, n, "oven", offline(n, 1))
	default:
		o.t.Fatalf("unknown situation %q", what)
	}
}

// install does what the package does on a new machine: it starts a node without data.
func (o *operator) install(host string) { o.do(host, "rm -rf /var/lib/mqadmin; systemctl start") }

func (o *operator) restore(host string) {
	o.do(host, "rm -rf /var/lib/mqadmin; tar -C / -xzf node-"+host+".tar.gz; systemctl start")
}

func (o *operator) stopAll() {
	for host := range o.nodes {
		o.do(host, "systemctl stop")
	}
}

var (
	pageBlock = regexp.MustCompile("(?s)<!-- run: (\\d+)(?:; ([^>]*?))? -->\n```text\n(.*?)```")
	counted   = regexp.MustCompile(`(up to index|of cluster) [0-9a-f]+`)
	copyNote  = regexp.MustCompile(`(?m)^(warning: |the queues of ).*second copy.*\n`)
	pageRow   = regexp.MustCompile(`(?m)^[|+].*\n`)
)

// TestOperatePages follows the guides about routine tasks, troubleshooting and upgrades, on one cluster.
func TestOperatePages(t *testing.T) {
	t.Parallel()
	skipShort(t)
	o := newOperator(t)
	o.install("123")
	o.install("124")
	o.do("124", "mqadmin cluster join discovery-node=broker@192.168.100.123")
	o.follow(repository + "/docs/guides/operate.md")
	o.follow(repository + "/docs/guides/troubleshooting.md")
	o.prepare("with 125")
	o.follow(repository + "/docs/guides/upgrade.md")
}

func (o *operator) follow(page string) {
	t := o.t
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	now := pageBlock.ReplaceAllStringFunc(string(text), func(block string) string {
		m := pageBlock.FindStringSubmatch(block)
		o.prepare(m[2])
		fresh := ""
		for _, part := range strings.Split("\n"+m[3], "\n$ ")[1:] {
			command, want, _ := strings.Cut(part, "\n")
			got := o.output(m[1], command, want)
			fresh += "$ " + command + "\n" + got
		}
		return strings.Replace(block, m[3], fresh, 1)
	})
	if updatePages {
		if err := os.WriteFile(page, []byte(now), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// output runs a command until it has the output of the page. A command that changes something is
// run once.
func (o *operator) output(host, command, want string) (got string) {
	o.t.Helper()
	once := func() string {
		text, err := o.shell(o.t.Context(), host, command)
		if err != nil {
			o.t.Fatalf("on %s, %s: %v\n%s", host, command, err, text)
		}
		return redrawn(text)
	}
	got = once()
	if updatePages {
		if strings.Contains(command, " show") { // earlier commands may still take effect
			await(o.t, func() error { before := got; got = once(); return same(before, got) })
		}
		return got
	}
	if !strings.HasSuffix(want, "\n") && want != "" {
		want += "\n"
	}
	if strings.Contains(command, " show") || strings.Contains(command, " list") {
		await(o.t, func() error { err := same(want, got); got = once(); return err })
		return got
	}
	if err := same(want, got); err != nil {
		o.t.Errorf("on %s, %s: %v", host, command, err)
	}
	return got
}

// same compares two outputs, except for times, the numbers of clusters and their logs, the
// leader, and the notes about second copies, whose holders depend on the random ids of the nodes.
func same(want, got string) error {
	plain := func(s string) []string {
		s = moments.ReplaceAllString(s, "T")
		s = copyNote.ReplaceAllString(s, "")
		s = counted.ReplaceAllString(s, "$1 N")
		s = strings.ReplaceAll(s, "| leader |", "| voter  |")
		return strings.Split(strings.TrimSpace(s), "\n")
	}
	if diff := diffOf(plain(want), plain(got)); diff != "" {
		return &pageError{diff}
	}
	return nil
}

type pageError struct{ diff string }

func (e *pageError) Error() string {
	return "the page shows different output; UPDATE_GOLDEN=1 updates it (-page +now):\n" + e.diff
}

// redrawn draws tables again after the addresses in their cells were replaced.
func redrawn(text string) string {
	var widths []int
	cells := func(row string) []string { return strings.Split(strings.Trim(strings.TrimSpace(row), "|"), "|") }
	rows := pageRow.FindAllString(text, -1)
	for _, row := range rows {
		if row[0] != '|' {
			continue
		}
		for i, c := range cells(row) {
			if i == len(widths) {
				widths = append(widths, 0)
			}
			widths[i] = max(widths[i], utf8.RuneCountInString(strings.TrimSpace(c)))
		}
	}
	return pageRow.ReplaceAllStringFunc(text, func(row string) string {
		line := row[:1]
		for i, w := range widths {
			if row[0] == '+' {
				line += strings.Repeat("-", w+2) + "+"
				continue
			}
			c := strings.TrimSpace(cells(row)[i])
			line += " " + c + strings.Repeat(" ", w-utf8.RuneCountInString(c)) + " |"
		}
		return line + "\n"
	})
}
