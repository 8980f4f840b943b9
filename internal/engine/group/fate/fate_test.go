package fate

import (
	"math"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

// The words of the table. A new event has no word, and so fails the test until it is documented.
var (
	eventWords = [endOfEvents]string{
		Acknowledged: "acknowledged", Rejected: "rejected", Unavailable: "unavailable", Forbidden: "forbidden", TooLarge: "too large",
		Interrupted: "interrupted", Exhausted: "exhausted", TimedOut: "timed out", GivenUp: "given up", Deleted: "deleted", Fetched: "fetched",
		Downgraded: "downgraded", Abandoned: "abandoned", Cancelled: "cancelled",
	}
	stageWords   = [endOfStages]string{Free: "free", Bound: "bound", Received: "received", Unwanted: "unwanted"}
	requestWords = [endOfRequests]string{WantsRetry: "retry requested", WantsDeadLetter: "dead letter requested"}
	actionWords  = [...]string{Complete: "complete", Return: "return", Retry: "retry", Bury: "dead letter", Drop: "drop", Cancel: "cancel", Forget: "forget"}
)

type row struct {
	conditions []string
	fate       string
	isUsed     bool
}

func readTable(t *testing.T) (rows []row) {
	page, err := os.ReadFile("../DESIGN.md")
	if err != nil {
		t.Fatal(err)
	}
	_, table, _ := strings.Cut(strings.ReplaceAll(string(page), "`", ""), "| event | job | group | fate |\n|---|---|---|---|\n")
	table, _, _ = strings.Cut(table, "\n\n")
	for line := range strings.Lines(table) {
		cells := strings.Split(line, "|")
		r := row{fate: strings.TrimSpace(cells[4])}
		for word := range strings.SplitSeq(strings.Join(cells[1:4], ","), ",") {
			if word = strings.TrimSpace(word); word != "" {
				r.conditions = append(r.conditions, word)
			}
		}
		rows = append(rows, r)
	}
	return rows
}

func appendIf(words []string, applies bool, word string) []string {
	if applies {
		return append(words, word)
	}
	return words
}

func describeFate(f Fate) string {
	words := []string{strings.TrimSpace(actionWords[f.Action] + " " + f.Reason)}
	words = appendIf(words, f.IsFailure, "failure")
	words = appendIf(words, f.IsUnconfirmed, "unconfirmed")
	return strings.Join(appendIf(words, f.ExcludesMember, "to another member"), ", ")
}

// setting is a group, and the failures of a job in it.
type setting struct {
	declared *groupinfo.Declaration
	failures uint16
	words    []string
}

func listSettings() []setting {
	all := []setting{{nil, 18, nil}, {nil, 19, []string{"last attempt"}}}
	for _, c := range []struct {
		limit    int
		failures uint16
		isLast   bool
	}{{0, 0, false}, {0, math.MaxUint16, false}, {1, 0, true}, {3, 1, false}, {3, 2, true}, {3, math.MaxUint16, true}} {
		for options := range 4 {
			d := &groupinfo.Declaration{DeliveryLimit: c.limit, RetriesRejected: options&1 != 0, BuriesUnconfirmed: options&2 != 0}
			words := appendIf([]string{"declared"}, c.isLast, "last attempt")
			words = appendIf(words, d.RetriesRejected, "on-reject=retry")
			all = append(all, setting{d, c.failures, appendIf(words, d.BuriesUnconfirmed, "unconfirmed=dead")})
		}
	}
	return all
}

func TestEveryInputHasTheDocumentedFate(t *testing.T) {
	rows := readTable(t)
	compare := func(e Event, j Job, s setting) {
		facts := append([]string{eventWords[e], stageWords[j.Stage], requestWords[j.Request]}, s.words...)
		at := slices.IndexFunc(rows, func(r row) bool {
			return !slices.ContainsFunc(r.conditions, func(c string) bool { return !slices.Contains(facts, c) })
		})
		if at < 0 {
			t.Fatalf("the table has no row for %q", facts)
		}
		rows[at].isUsed = true
		if got := describeFate(Decide(e, j, s.declared)); got != rows[at].fate {
			t.Fatalf("%q: the code says %q, and the table %q", facts, got, rows[at].fate)
		}
	}
	for _, s := range listSettings() {
		for e := None + 1; e < endOfEvents; e++ {
			for stage := range endOfStages {
				for request := range endOfRequests {
					compare(e, Job{Stage: stage, Request: request, Failures: s.failures}, s)
				}
			}
		}
	}
	for _, r := range rows {
		if !r.isUsed {
			t.Errorf("the row for %q never applies", r.conditions)
		}
	}
}
