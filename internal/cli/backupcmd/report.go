package backupcmd

import (
	"fmt"
	"slices"
	"strings"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/output"
)

// describe returns the main numbers of a backup as the object of a sentence.
func describe(c *pb.BackupContents) string {
	return fmt.Sprintf("%s, %s, %s and %s", human.Count(c.GetSessions(), "session"),
		human.Count(c.GetMessages(), "queued message"),
		human.Count(c.GetRetained(), "retained message"), human.Count(c.GetUsers(), "user"))
}

// listFigures returns all facts about a backup.
func listFigures(c *pb.BackupContents) []command.Figure {
	return []command.Figure{
		{Name: "created", Value: output.Time(c.GetCreated())},
		{Name: "cluster", Value: c.GetCluster()},
		{Name: "version", Value: c.GetVersion()},
		{Name: "nodes", Value: strings.Join(c.GetNodes(), ", ")},
		{Name: "missing_nodes", Value: output.OrNone(strings.Join(c.GetMissingNodes(), ", "))},
		{Name: "without_quorum", Value: c.GetWithoutQuorum()},
		{Name: "sessions", Value: c.GetSessions()},
		{Name: "subscriptions", Value: c.GetSubscriptions()},
		{Name: "messages", Value: c.GetMessages()},
		{Name: "payload_bytes", Value: c.GetPayloadBytes()},
		{Name: "omitted_messages", Value: c.GetOmittedMessages()},
		{Name: "retained", Value: c.GetRetained()},
		{Name: "users", Value: c.GetUsers()},
		{Name: "rules", Value: c.GetRules()},
		{Name: "bans", Value: c.GetBans()},
		{Name: "api_keys", Value: c.GetApiKeys()},
		{Name: "settings", Value: c.GetSettings()},
		{Name: "file_bytes", Value: c.GetFileBytes()},
		{Name: "groups", Value: c.GetGroups()},
		{Name: "delayed_messages", Value: c.GetDelayedMessages()},
	}
}

// warnAboutGaps prints a warning for each kind of data that is missing from a backup: the messages of unreachable nodes,
// the latest metadata changes, and the messages of shared groups without a durable member.
func warnAboutGaps(f *command.Factory, c *pb.BackupContents) {
	copied := c.GetCopiedNodes()
	if len(copied) > 0 {
		f.Note("warning: the backup is partial; the messages of %s are from the second copy, which may be out of date", output.Escape(strings.Join(copied, ", ")))
	}
	missing := slices.DeleteFunc(slices.Clone(c.GetMissingNodes()), func(node string) bool { return slices.Contains(copied, node) })
	if len(missing) > 0 {
		f.Note("warning: the backup is partial; it lacks the messages that were stored on %s", output.Escape(strings.Join(missing, ", ")))
	}
	if c.GetWithoutQuorum() {
		f.Note("warning: the backup was made without a quorum, so it may lack the latest changes to sessions, users and settings")
	}
	if n := c.GetOmittedMessages(); n > 0 {
		f.Note("warning: the backup lacks %s for shared groups that had no durable member", human.Count(n, "message"))
	}
}

// progress reports a transfer at intervals, because its parts are too many for a log.
type progress struct {
	*command.Progress
	interval time.Duration
	shownAt  time.Time
}

func newProgress(f *command.Factory) *progress {
	p := &progress{Progress: f.Progress(), interval: 2 * time.Second}
	if f.IO.ErrTTY {
		p.interval = 100 * time.Millisecond
	}
	return p
}

func (p *progress) show(line string, bar command.Bar) {
	if time.Since(p.shownAt) < p.interval && bar.Done != bar.Total {
		return
	}
	p.shownAt = time.Now()
	if bar.Total == 0 { // a bar needs the total
		p.Report(line)
		return
	}
	p.Report(line, bar)
}
