package advice

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/mqadmin/mqadmin/internal/cli/command"
)

func TestMissingNodeIsInFailures(t *testing.T) {
	inSite(t, row{}, func(s *site) {
		s.n2.Stop()
		for _, line := range []string{
			"group show", "delayed show", "config diff", "metrics show --sum", "session show", "session disconnect user=x", "losses show", "events",
			"show retry_interval --all", "set retry_interval=5 --all --dry-run", "webhooks cache clear", "listener show --all-nodes", "top --once",
		} {
			got := s.try("mqadmin " + line + " --jq '.failures[].node'")
			isNamedOnce := strings.Count(got.stderr, s.n2.FullName()) == 1 && strings.Contains(got.stderr, "the result is incomplete")
			if got.code != command.ExitPartial || got.stdout != s.n2.FullName()+"\n" || !isNamedOnce {
				s.t.Errorf("%s: %+v", line, got)
			}
		}
	})
}

func TestStoppingNodeEndsItsStreams(t *testing.T) {
	inSite(t, row{}, func(s *site) {
		results := make(chan result, 1)
		go func() { results <- s.try("mqadmin events --follow --for 5m") }()
		synctest.Wait()
		s.n1.Stop()
		if got := <-results; got.code != command.ExitUnreachable || !strings.Contains(got.stderr, "the node is stopping") {
			s.t.Errorf("exit %d: %s", got.code, got.stderr)
		}
	})
}
