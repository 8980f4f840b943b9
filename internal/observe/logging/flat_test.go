package logging

import (
	"log/slog"
	"regexp"
	"strings"
	"testing"
	"time"
)

func TestJSONLineHasEachKeyOnceWithText(t *testing.T) {
	var out strings.Builder
	log := slog.New(handler(&out, "json", slog.LevelInfo)).With("part", "meta").With("part", "raft", slog.Group("users", "added", 2))
	HCLog(log).Warn("failed to contact", "time", 1500*time.Millisecond, "node", 7, "level", 3)
	const want = `"level":"warning","msg":"failed to contact","part":"raft","users.added":"2","detail.time":"1.5s","node":"7","detail.level":"3"}`
	if !regexp.MustCompile(`^\{"time":"[^"]+",` + regexp.QuoteMeta(want) + "\n$").MatchString(out.String()) {
		t.Errorf("got %s", out.String())
	}
}
