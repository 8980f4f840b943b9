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

func TestSecretsInPaths(t *testing.T) {
	for _, secret := range []string{
		"s3cr3t", "T024BE7LD", "9fXq2LmZr7TbK1vPwYc4HdNa", "bot123456:AAHdqTcvCH1vGWJx", "3f2b8c1e-7a4d-4e09-b6f1-0c9d5a72e8b3", "qzmxkvbwnrtplsdgfhjcyu",
	} {
		if got, want := URLs(`Post "https://host/hooks/`+secret+`/auth?a=b": refused`), `Post "https://host/hooks/xxxxx/auth?a=xxxxx": refused`; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	for _, plain := range []string{
		"http://10.0.0.1:8080/api/v2.0/auth_on_register_m5", "https://host/realms/Plant-7/.well-known/jwks.json", "wss://host/MQTT/authOnRegister/",
		"file:///var/lib/9fXq2LmZr7TbK1vP",
	} {
		if got := URL(plain); got != plain {
			t.Errorf("got %s, want %s", got, plain)
		}
	}
}

func TestIsMasked(t *testing.T) {
	for text, want := range map[string]bool{
		"postgres://ann:xxxxx@db/plant": true, "https://host/in?token=xxxxx": true, "X-Key: xxxxx": true, "xxxxx": true, "***": true,
		"postgres://ann:xxxxxx@db/plant": false, "https://xxxxx.example/in": false, "": false,
	} {
		if got := IsMasked(text); got != want {
			t.Errorf("%q: got %v", text, got)
		}
	}
}
