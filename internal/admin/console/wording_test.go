package console

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/observe/loss"
)

func TestEachRewordedPhraseIsInAMessage(t *testing.T) {
	var source strings.Builder
	err := filepath.WalkDir("..", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || filepath.Ext(path) != ".go" || strings.Contains(path, "console") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		b, err := os.ReadFile(path)
		source.WriteString(strings.ReplaceAll(string(b), `\"`, `"`))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	for i := 0; i < len(commandPhrases); i += 2 {
		if phrase, _, _ := strings.Cut(commandPhrases[i], `"session delete`); !strings.Contains(source.String(), phrase) { // that one is put together
			t.Errorf("no message has %s any more, so its new wording may reach the pages", commandPhrases[i])
		}
	}
}

func TestEachReasonOfALossHasAMeaning(t *testing.T) {
	for reason := range loss.Reason(len(loss.Row{}.Counts)) {
		if lossMeanings[reason.String()] == "" {
			t.Errorf("%s has none", reason)
		}
	}
	if got, want := explainLosses("oven (publish_denied 1,200), b 7"), "oven (1,200 because the publisher may not write to the topic), b 7"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestErrorsNameFieldsByTheirLabels(t *testing.T) {
	for field, want := range map[string]string{"max_messages": "Max messages is wrong.", "url": "URL is wrong."} {
		if got := describeError(refuseField(field, "is wrong")); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestLargeCountsHaveSeparators(t *testing.T) {
	got := reword(`1000000 jobs and 2500 dead letters of "5000 jobs" wait since 2027 on port 1883, and 999 messages`)
	if want := `1,000,000 jobs and 2,500 dead letters of "5000 jobs" wait since 2027 on port 1883, and 999 messages`; got != want {
		t.Error(got)
	}
}
