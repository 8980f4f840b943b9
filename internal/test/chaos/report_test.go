package chaos

import (
	"fmt"
	"os"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// document is where the tables of a full run are kept.
const document = "../../../docs/internals/fault-tests.md"

// table is a part of the document that a test writes, between two marks.
type table struct {
	name    string
	columns []string
	rows    [][]string
}

func (b table) marks() (begin, end string) {
	return "<!-- " + b.name + ": written by make chaos -->\n", "<!-- end of " + b.name + " -->\n"
}

// text is the table in Markdown, and when and how it came about.
func (b table) text(about string) string {
	var s strings.Builder
	fmt.Fprintf(&s, "\n| %s |\n|---%s\n", strings.Join(b.columns, " | "), strings.Repeat("|--:", len(b.columns)-1)+"|")
	for _, r := range b.rows {
		fmt.Fprintf(&s, "| %s |\n", strings.Join(r, " | "))
	}
	fmt.Fprintf(&s, "\n%s\n\n", about)
	return s.String()
}

// form returns the part of a text that does not depend on the figures.
func (b table) form() (lines []string) {
	lines = append(lines, strings.Join(b.columns, " | "))
	for _, r := range b.rows {
		lines = append(lines, r[0])
	}
	return lines
}

// cut splits a document at the marks of the table.
func (b table) cut(doc string) (before, middle, after string, err error) {
	begin, end := b.marks()
	before, rest, ok := strings.Cut(doc, begin)
	middle, after, ok2 := strings.Cut(rest, end)
	if !ok || !ok2 {
		return "", "", "", fmt.Errorf("no place for %q", b.name)
	}
	return before, middle, after, nil
}

// write puts the table into the document, if the run was asked for that.
func (b table) write(t *testing.T) {
	t.Helper()
	t.Log(b.text("")) // for the reader of the log
	if !*write || t.Failed() {
		return
	}
	doc, err := os.ReadFile(document)
	if err != nil {
		t.Fatal(err)
	}
	before, _, after, err := b.cut(string(doc))
	if err != nil {
		t.Fatalf("%s: %v", document, err)
	}
	about := fmt.Sprintf("%s, %s/%s, %d cores.", time.Now().UTC().Format(time.DateOnly), runtime.GOOS, runtime.GOARCH, runtime.NumCPU())
	begin, end := b.marks()
	if err := os.WriteFile(document, []byte(before+begin+b.text(about)+end+after), 0o644); err != nil {
		t.Fatal(err)
	}
}

// faultTable has a row for each fault.
func faultTable(results map[string]outcome) table {
	b := table{name: "faults", columns: []string{
		"fault", "runs", "nodes killed", "sent", "acked", "lost", "QoS 2 twice", "refused", "out of order", "slowest move",
	}}
	for _, f := range faults() {
		o, slowest := results[f.name], "–"
		if o.Slowest > 0 {
			slowest = o.Slowest.Round(time.Millisecond).String()
		}
		r := []string{f.name}
		for _, n := range []int{o.Runs, o.Faults, o.Sent, o.Acked, o.Lost, o.Twice, o.Refused, o.Disordered} {
			r = append(r, fmt.Sprint(n))
		}
		b.rows = append(b.rows, append(r, slowest))
	}
	return b
}

// networkFault is a fault that needs network namespaces.
type networkFault string

const (
	cutLink    networkFault = "a link of the leader is cut"
	cutOneWay  networkFault = "a link of the leader is cut in one direction"
	pauseNode  networkFault = "a node is paused with SIGSTOP"
	packetLoss networkFault = "5 % of all packets are lost"
)

var (
	networkFaults = []networkFault{cutLink, cutOneWay, pauseNode, packetLoss}
	labSizes      = []int{2, 3, 5}
	upgradeCases  = []topology{plainPair, pairWithWitness, threeNodes}
	labColumns    = []string{"situation", "runs", "sent", "acked", "lost", "QoS 2 twice", "again after session present = 0", "refused", "out of order"}
)

func (f networkFault) rowName(nodes int) string { return fmt.Sprintf("%d nodes: %s", nodes, f) }

func labRow(name string, o outcome) []string {
	row := []string{name}
	for _, n := range []int{o.Runs, o.Sent, o.Acked, o.Lost, o.Twice, o.Forgotten, o.Refused, o.Disordered} {
		row = append(row, fmt.Sprint(n))
	}
	return row
}

// networkTable has a row for each size of cluster and each network fault.
func networkTable(results map[string]outcome) table {
	b := table{name: "network", columns: labColumns}
	for _, size := range labSizes {
		for _, f := range networkFaults {
			b.rows = append(b.rows, labRow(f.rowName(size), results[f.rowName(size)]))
		}
	}
	return b
}

func upgradeTable(results map[topology]outcome) table {
	b := table{name: "upgrade", columns: labColumns}
	for _, top := range upgradeCases {
		b.rows = append(b.rows, labRow(string(top), results[top]))
	}
	return b
}

// TestDocument: the tables of the document have the rows and columns that a run
// would write now.
func TestDocument(t *testing.T) {
	doc, err := os.ReadFile(document)
	if err != nil {
		t.Fatal(err)
	}
	for _, b := range []table{restartTable(nil), faultTable(nil), copyTable(nil), lossTable(nil), networkTable(nil), upgradeTable(nil), reachTable(nil)} {
		_, text, _, err := b.cut(string(doc))
		if err != nil {
			t.Errorf("%s: %v", document, err)
			continue
		}
		var got []string
		for line := range strings.Lines(text) {
			cells := strings.Split(strings.Trim(line, "| \n"), " | ")
			switch {
			case !strings.HasPrefix(line, "| "):
			case len(got) == 0:
				got = append(got, strings.Join(cells, " | "))
			default:
				got = append(got, cells[0])
			}
		}
		if diff := cmp.Diff(b.form(), got); diff != "" {
			t.Errorf("%s is stale, make chaos renews it (-now +document):\n%s", document, diff)
		}
	}
}
