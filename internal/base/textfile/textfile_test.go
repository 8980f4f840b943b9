package textfile_test

import (
	"bytes"
	"encoding/pem"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/mqadmin/mqadmin/internal/base/textfile"
)

// as returns text as editors save it.
func as(text string) map[string][]byte {
	out := map[string][]byte{
		"plain": []byte(text), "mark": []byte("\ufeff" + text), "CRLF": []byte(strings.ReplaceAll(text, "\n", "\r\n")),
		"CR": []byte(strings.ReplaceAll(text, "\n", "\r")),
	}
	for _, u := range utf16.Encode([]rune("\ufeff" + text)) {
		out["UTF-16 LE"] = append(out["UTF-16 LE"], byte(u), byte(u>>8))
		out["UTF-16 BE"] = append(out["UTF-16 BE"], byte(u>>8), byte(u))
	}
	return out
}

func TestDecode(t *testing.T) {
	const text = "Grüße\nzwei 😀\n"
	for name, data := range as(text) {
		if got := textfile.Decode(data); string(got) != text {
			t.Errorf("%s: %q", name, got)
		}
	}
	if got := textfile.Decode([]byte("latin \xfc")); string(got) != "latin \xfc" {
		t.Errorf("text of another encoding became %q", got)
	}
}

func TestBlocks(t *testing.T) {
	one := string(pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: []byte(strings.Repeat("one", 30))}))
	two := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: []byte("two")}))
	for name, data := range as("a title\n" + strings.TrimSuffix(one, "\n") + two + "  " + strings.ReplaceAll(one, "\n", "\n  ") + "\n#" + two[:20]) {
		blocks, err := textfile.Blocks(data)
		if err != nil || len(blocks) != 3 || blocks[1].Type != "CERTIFICATE" || !bytes.Equal(blocks[0].Bytes, blocks[2].Bytes) || blocks[0].Line != 2 {
			t.Errorf("%s: %v, %v", name, blocks, err)
		}
	}
	for damage, want := range map[string]string{
		one + strings.Replace(two, "-----BEGIN", "----BEGIN", 1): "line 5 is damaged",
		strings.Replace(one, "-----END", "----END", 1) + two:     "line 4 is damaged",
		one[:60] + "\n" + two: "at line 1 has no closing line -----END",
		one + two[:30]:        "at line 5 has no END line",
		one[30:] + two:        "line 3 ends a PEM block",
		strings.Replace(one, "b25", "b*5", 1) + two:                      "at line 1 is damaged",
		strings.Replace(one, "END X509 CRL", "END CERTIFICATE", 1) + two: "at line 1 is damaged",
	} {
		if _, err := textfile.Blocks([]byte(damage)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %s, of\n%s", err, want, damage)
		}
	}
	if blocks, err := textfile.Blocks([]byte("\x30\x82 no text at all\r\n")); err != nil || len(blocks) != 0 {
		t.Error(blocks, err)
	}
}

// FuzzBlocks compares with encoding/pem: what that reads, this reads or refuses, and never
// skips.
func FuzzBlocks(f *testing.F) {
	f.Add(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: []byte("x"), Headers: map[string]string{"a": "b"}}))
	f.Add([]byte("-----BEGIN A-----\n-----END A----------BEGIN B-----\nAA==\n-----END B-----"))
	f.Fuzz(func(t *testing.T, data []byte) {
		n := 0
		for block, rest := pem.Decode(data); block != nil; block, rest = pem.Decode(rest) {
			n++
		}
		if blocks, err := textfile.Blocks(data); err == nil && len(blocks) < n {
			t.Fatalf("%d blocks of %d", len(blocks), n)
		}
	})
}

func TestSplitList(t *testing.T) {
	for list, want := range map[string][]string{
		"": nil, " , ": nil, "a": {"a"}, "a/#, b c ,,+/d": {"a/#", "b c", "+/d"},
	} {
		if got := textfile.SplitList(list); !slices.Equal(got, want) {
			t.Errorf("%q: got %q, want %q", list, got, want)
		}
	}
}
