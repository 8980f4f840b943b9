package authfile

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestUserIsDeletedOnlyByAFinishedFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		line := func(user string) string { return entry6(user, "1") + "\n" }
		var content atomic.Value
		content.Store(line("a"))
		p := NewPasswd(FileOptions{Interval: time.Second, ReadFile: func(string) ([]byte, error) { return []byte(content.Load().(string)), nil }})
		go p.Run(t.Context())
		write := func(text string, pause time.Duration) {
			content.Store(text)
			p.onFileChanged()
			time.Sleep(pause)
		}
		if write(line("a")+line("b"), 0); !p.HasUser("b") {
			t.Error("a new user has to wait")
		}
		for _, part := range []string{"", line("c"), line("c") + line("b")} {
			if write(part, 4*time.Second); !p.HasUser("a") || !p.HasUser("b") {
				t.Fatalf("the unfinished file %q is in effect", part)
			}
		}
		if time.Sleep(3500 * time.Millisecond); p.HasUser("a") || !p.HasUser("c") {
			t.Error("the finished file is not in effect")
		}
		if err := p.Configure("", 0); err != nil {
			t.Fatal(err)
		}
		if write(line("c")+line("b")+line("d"), time.Hour); p.HasUser("d") {
			t.Error("the file was read although reloading is off")
		}
		if write("", 0); p.Reload() != nil || p.HasUser("c") {
			t.Error("an operator's reload has to wait")
		}
	})
}

func TestOnlyFurtherGrantsKeepAccess(t *testing.T) {
	const before = "topic read a\ndeny topic a/x\nuser ann\ntopic b\n"
	for after, want := range map[string]bool{
		before + "topic c\n": true,
		"# edited\ntopic a\ndeny topic a/x\nuser ann\ntopic b\n": true,
		before + "deny topic c\n":                                false,
		"topic read a\nuser ann\ntopic b\n":                      false,
		"topic read a\ndeny topic a/x\nuser bob\ntopic b\n":      false,
		"": false,
	} {
		former, _ := parseRules("", []byte(before))
		next, err := parseRules("", []byte(after))
		if err != nil || next.keepsAccess(former) != want {
			t.Errorf("%q: want %v, got the error %v", after, want, err)
		}
	}
}
