package manual

import (
	"slices"
	"strings"
	"testing"
)

func TestSearchPutsTheAnswerFirst(t *testing.T) {
	for query, page := range map[string]string{
		"witness":               "clustering",
		"Lost Messages?":        "troubleshooting",
		"restore":               "upgrade",
		"websocket":             "clients",
		"client certificates":   "security",
		"console.max_links":     "configuration",
		"mqtt_publish_received": "metrics",
		"session disconnect":    "commands",
		"CreateConsoleLink":     "api",
	} {
		hits, total := Search(query, 3)
		if len(hits) == 0 || len(hits) != min(total, 3) || hits[0].Page != page {
			t.Errorf("%s: %d hits, want %s first: %v", query, total, page, hits)
		}
	}
}

func TestEveryHitOpens(t *testing.T) {
	hits, _ := Search("dead letter", 10)
	for _, hit := range hits {
		if _, err := Open(hit.Reference); err != nil {
			t.Error(err)
		}
	}
	if len(hits) != 10 || hits[3].Page == hits[0].Page {
		t.Errorf("want 10 hits, of which at most three are from one page: %v", hits)
	}
}

func TestSearchNeedsEveryWord(t *testing.T) {
	for _, query := range []string{"", " ?! ", "witness xylophone", "itness", "\xff\x00", strings.Repeat("a", 10_000)} {
		if hits, total := Search(query, 10); len(hits) != 0 || total != 0 {
			t.Errorf("%.20q has %d hits", query, total)
		}
	}
}

func TestExcerptSurroundsTheFirstMatch(t *testing.T) {
	filler := func(n int) string { return strings.Repeat("x ", n) }
	for text, want := range map[string]string{
		"Set max_Queues, not unqueued.":    "Set [max_Queues,] not unqueued.",
		filler(40):                         filler(30) + "…",
		filler(40) + "queue":               "… " + filler(28) + "[queue]",
		filler(40) + "queue " + filler(40): "… " + filler(7) + "[queue] " + filler(21) + "…",
	} {
		var got []string
		for _, w := range parseTerms("queues").cutExcerpt(newPassage(text)) {
			if w.IsMatch {
				w.Text = "[" + w.Text + "]"
			}
			got = append(got, w.Text)
		}
		if !slices.Equal(got, strings.Fields(want)) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
