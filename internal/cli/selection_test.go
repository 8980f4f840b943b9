package cli

import (
	"fmt"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/test/clitest"
)

// drawUnixTime returns a time of this century in seconds, or in a unit that has one of the suffixes.
func drawUnixTime(t *rapid.T, suffixes ...string) string {
	return fmt.Sprint(rapid.IntRange(1e9, 2e9).Draw(t, "seconds"), rapid.SampledFrom(suffixes).Draw(t, "unit"))
}

func drawMistakenFilter(t *rapid.T) string {
	name := rapid.StringMatching(`[a-z][a-z0-9-]{0,8}`)
	field, a, b := rapid.SampledFrom([]string{"user", "client_id", "topic", "node"}).Draw(t, "field"), name.Draw(t, "a"), name.Draw(t, "b")
	list := a + rapid.SampledFrom([]string{",", ", ", ";", " "}).Draw(t, "separator") + b
	return rapid.SampledFrom([]string{
		field + "!=" + list, field + "!=[" + list + "]", field + "!~" + list, field + "!=" + a + "*", field + "!=" + a + "%", field + "!=~^" + a,
		field + "!=" + a + "\r", field + `!="` + a + `"`, "node!=no-" + a, // the fake cluster has the nodes a, b and c
		"session_started_at>" + drawUnixTime(t, "", "000000", "000000000"),
	}).Draw(t, "mistake")
}

// The commands come from the tree, so that a new one with conditions is tried too.
func TestMistakenConditionsAreRefusedBeforeAnyChange(t *testing.T) {
	var changes atomic.Int32
	f, _, stderr := clitest.SucceedingFactory(t, func(method string, _ proto.Message) {
		if !strings.HasPrefix(method, "Show") {
			changes.Add(1)
		}
	})
	type condition struct {
		line string
		draw func(*rapid.T) string
	}
	var conditions []condition
	walk(newRoot(f), func(c *cobra.Command) {
		if c.Flag("dry-run") == nil {
			return
		}
		if c.Annotations["mqadmin_filter_keys"] != "" {
			conditions = append(conditions, condition{pathOf(c), drawMistakenFilter})
		}
		for _, key := range []string{"since", "until"} {
			if c.Flag(key) != nil {
				example, _, _ := strings.Cut(strings.TrimPrefix(c.Example, "  mqadmin "), "\n") // it has the required arguments
				example = regexp.MustCompile(` (since|until)=\S+`).ReplaceAllString(example, "")
				conditions = append(conditions, condition{example, func(t *rapid.T) string { return key + "=" + drawUnixTime(t, "", "000") }})
			}
		}
	})
	if len(conditions) < 6 {
		t.Fatalf("found only %d conditions", len(conditions))
	}
	rapid.Check(t, func(t *rapid.T) {
		c := rapid.SampledFrom(conditions).Draw(t, "command")
		f.Globals = command.Globals{}
		stderr.Reset()
		code := execute(t.Context(), f, append(strings.Fields(c.line), c.draw(t), "--yes"))
		isExplained := strings.Contains(stderr.String(), "nothing was changed") || strings.Contains(stderr.String(), "for a Unix time")
		if code != command.ExitUsage || !isExplained || changes.Load() > 0 {
			t.Fatalf("exit code %d after %d changes: %s", code, changes.Load(), stderr)
		}
	})
}
