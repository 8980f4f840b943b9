package human

import "testing"

func TestParseAndFormat(t *testing.T) {
	for text, want := range map[string]string{"0": "0", "512 B": "512", "1024": "1KB", "1.5MiB": "1536KB", "10mb": "10MB", "1TB": "1024GB"} {
		if n, ok := ParseSize(text); !ok || FormatSize(n) != want {
			t.Errorf("%s was read as %s (%v), want %s", text, FormatSize(n), ok, want)
		}
	}
	for _, text := range []string{"", "-1", "1.5", "1Mb", "MB", "9000000TB"} {
		if n, ok := ParseSize(text); ok {
			t.Errorf("%q was read as %d", text, n)
		}
	}
}
