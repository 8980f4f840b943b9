package output

import (
	"fmt"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func TestColumnsAreOmittedByImportance(t *testing.T) {
	for room, want := range map[int]string{
		0: "", 65: "", 64: "empty", 56: "empty, minor", 48: "empty, minor", 40: "empty, minor, last", 20: "empty, minor, second, last",
	} {
		var b strings.Builder
		table := NewTable(&b, Human, "name", "empty", "minor", "second", "last")
		table.Fit(room)
		table.OmitFirst("unknown", "minor")
		for range 2 {
			_ = table.Row("n1@127.0.0.1", nil, "1234567890123", "123456", "1234567890123")
		}
		_ = table.Close()
		_, note, _ := strings.Cut(strings.Join(strings.Fields(b.String()), " "), "No room for ")
		if got, _, _ := strings.Cut(note, ";"); got != want {
			t.Errorf("%d columns: omitted %q, want %q\n%s", room, got, want, &b)
		}
	}
}

// Any table fits, and each value is either complete or in a column that is named as omitted.
func TestAnyTableFits(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		letters := []rune("ABCDEFGH漢字")[:rapid.IntRange(1, 10).Draw(t, "columns")]
		var names []string
		for i := range letters {
			names = append(names, fmt.Sprint("column", i))
		}
		var b strings.Builder
		table, room, written := NewTable(&b, Human, names...), rapid.IntRange(30, 140).Draw(t, "room"), map[rune]int{}
		table.Fit(room)
		table.OmitFirst(rapid.SliceOf(rapid.SampledFrom(names)).Draw(t, "minor")...)
		if rapid.Bool().Draw(t, "wide") {
			table.KeepColumns()
		}
		for range rapid.IntRange(1, 3).Draw(t, "rows") {
			var cells []any
			for _, letter := range letters {
				var words []string
				for _, n := range rapid.SliceOfN(rapid.IntRange(0, 60), 0, 3).Draw(t, "words") {
					words, written[letter] = append(words, strings.Repeat(string(letter), n)), written[letter]+n
				}
				cells = append(cells, strings.Join(words, " "))
			}
			_ = table.Row(cells...)
		}
		_ = table.Close()
		for line := range strings.SplitSeq(b.String(), "\n") {
			if width(line) > room {
				t.Fatalf("a line has %d columns:\n%s", width(line), &b)
			}
		}
		shown, note, _ := strings.Cut(b.String(), "No room")
		for i, letter := range letters {
			if strings.Count(shown, string(letter)) != written[letter] && (table.keepsColumns || !strings.Contains(note, names[i])) {
				t.Fatalf("%s is incomplete:\n%s", names[i], &b)
			}
		}
	})
}

func TestWrap(t *testing.T) {
	for text, want := range map[string]string{
		"short\n\n  lines stay":                                 "short\n\n  lines stay",
		"one two three four five six seven eight nine":          "one two three four five six seven eight\nnine",
		"Label  one two three four five six seven eight":        "Label  one two three four five six seven\n       eight",
		"  - one two three four five six seven eight":           "  - one two three four five six seven\n    eight",
		"  --a-rather-long-flag  one two three four five":       "  --a-rather-long-flag\n      one two three four five",
		"key 0123456789012345678901234567890123456789012":       "key\n0123456789012345678901234567890123456789012",
		"to list all of the nodes, run: mqadmin cluster show":   "to list all of the nodes, run:\n  mqadmin cluster show",
		"  mqadmin pub topic=a message='one two three four' -r": "  mqadmin pub topic=a \\\n    message='one two three four' -r",
		"  mqadmin doctor # one two three four five six":        "  mqadmin doctor \\\n    # one two three four five six",
	} {
		if got := Wrap(text, 40); got != want || Wrap(text, 0) != text {
			t.Errorf("got\n%s\nwant\n%s", got, want)
		}
	}
}
