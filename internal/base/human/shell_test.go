package human

import "testing"

func TestQuote(t *testing.T) {
	for text, want := range map[string]string{
		"jobs/+": "jobs/+", "": "''", "jobs/#": "'jobs/#'", "a b": "'a b'", "a;b": "'a;b'", "$(reboot) it's": `'$(reboot) it'\''s'`,
	} {
		if got := ShellQuote(text); got != want {
			t.Errorf("%q: got %s, want %s", text, got, want)
		}
	}
}
