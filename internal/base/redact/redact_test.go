package redact

import "testing"

func TestURLs(t *testing.T) {
	for text, want := range map[string]string{
		"no URL, ann@example.com?":               "no URL, ann@example.com?",
		"http://host:80/a@b":                     "http://host:80/a@b",
		"http://u:p@host/a":                      "http://xxxxx:xxxxx@host/a",
		"http://TOKEN@host":                      "http://xxxxx@host",
		"http://u:p@ss@[::1]:80/":                "http://xxxxx:xxxxx@[::1]:80/",
		"http://u:p/a#s?s@host/a":                "http://xxxxx:xxxxx@host/a",
		"https://host/a?token=T&B&dG9rZW4==":     "https://host/a?token=xxxxx&xxxxx&xxxxx",
		`Post "http://host/?k=T": refused`:       `Post "http://host/?k=xxxxx": refused`,
		"http://host/?k=T: see redis://:p@host,": "http://host/?k=xxxxx: see redis://xxxxx:xxxxx@host,",
	} {
		if got := URLs(text); got != want || URLs(got) != got {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
	if got := URL(`http://u:two "words"@host/?a=b c`); got != "http://xxxxx:xxxxx@host/?a=xxxxx" {
		t.Error(got)
	}
}
