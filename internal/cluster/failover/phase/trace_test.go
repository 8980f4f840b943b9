package phase_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/cluster/failover/phase"
	"github.com/mqadmin/mqadmin/internal/test/search"
)

// TestTraces replays the histories in testdata. A file's name begins with its layout. Each line is a comment, a step of the
// model, or an indented transition that the step has caused. UPDATE_GOLDEN=1 rewrites the transitions.
func TestTraces(t *testing.T) {
	paths, _ := filepath.Glob("testdata/*.txt")
	if len(paths) == 0 {
		t.Fatal("testdata has no traces")
	}
	for _, path := range paths {
		t.Run(filepath.Base(path), func(t *testing.T) {
			want, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			l := pair
			if strings.HasPrefix(filepath.Base(path), "trio") {
				l = trio
			}
			got := replay(t, l, string(want))
			if os.Getenv("UPDATE_GOLDEN") != "" {
				os.WriteFile(path, []byte(got), 0o644)
			} else if diff := cmp.Diff(string(want), got); diff != "" {
				t.Errorf("the transitions differ (-file +code):\n%s", diff)
			}
		})
	}
}

func replay(t *testing.T, l layout, trace string) string {
	var out, caused strings.Builder
	m := &model{layout: l, subject: theJob}
	if strings.Contains(trace, "accepts the client") {
		m.subject = theSession
	}
	m.observe = func(n int, before phase.State, e phase.Event, after phase.State, actions phase.Actions) {
		if text := describeTransition(before, after, actions); text != "" {
			fmt.Fprintf(&caused, "    %c, %s: %s\n", 'A'+n, e, text)
		}
	}
	w := m.begin(3)
	for line := range strings.Lines(trace) {
		if line[0] == ' ' {
			continue
		}
		out.WriteString(line)
		if line[0] == '#' || line[0] == '\n' {
			continue
		}
		var possible []string
		isFound := false
		m.Next(w, func(step search.Step, next world) {
			possible = append(possible, nameStep(step))
			if nameStep(step) == strings.TrimSpace(line) {
				out.WriteString(caused.String())
				w, isFound = next, true
			}
			caused.Reset()
		})
		if !isFound {
			t.Fatalf("the last step is impossible:\n%s\nThese are possible: %q", &out, possible)
		}
		if fault := m.FindFault(w); fault != "" {
			t.Fatalf("%s:\n%s", fault, &out)
		}
	}
	return out.String()
}

// describeTransition returns "" if nothing has happened that a client could notice.
func describeTransition(before, after phase.State, actions phase.Actions) string {
	var parts []string
	if before.Phase != after.Phase {
		parts = append(parts, fmt.Sprintf("%s -> %s", before.Phase, after.Phase))
	}
	for _, a := range []struct {
		action phase.Actions
		text   string
	}{
		{phase.ResumeService, "waiting clients proceed"},
		{phase.ReleaseMessages, "old messages are sent"},
		{phase.ReleaseJobs, "held jobs are dispatched"},
		{phase.BypassHeldJobs, "new jobs overtake the held ones"},
	} {
		if actions.Has(a.action) {
			parts = append(parts, a.text)
		}
	}
	return strings.Join(parts, "; ")
}
