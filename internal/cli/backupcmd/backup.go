// Package backupcmd implements the commands backup, backup verify and restore.
package backupcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/base/platform"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
	"github.com/mqadmin/mqadmin/internal/cli/output"
	"github.com/mqadmin/mqadmin/internal/cluster/backup/backupfile"
)

// standardStream is the file name that stands for standard input or output.
const standardStream = "-"

// New returns the command "backup". With a file instead of a verb, it is the same as "backup create".
func New(f *command.Factory) *cobra.Command {
	cmd := newBackup(f)
	cmd.Short = "Save the running cluster to a file, and restore it"
	cmd.Long = "These commands write, check and restore backup files. \"backup FILE\" is short for \"backup create FILE\"."
	cmd.Args = func(cmd *cobra.Command, words []string) error {
		if cmd.CalledAs() != cmd.Name() && len(words) > 0 { // "backups list"
			return command.Subcommand(cmd, words)
		}
		if len(words) == 1 && command.IsReadingVerb(words[0]) {
			return &kv.Error{
				Message: fmt.Sprintf("%q is not a command: backups are files, and the broker keeps no list of them", words[0]),
				Hint:    fmt.Sprintf(`to see the contents of a backup, use "backup verify FILE"; to write one, use "backup create %s"`, words[0]),
			}
		}
		if len(words) == 1 && command.IsVerb(words[0]) {
			f.Note("warning: %[1]q is not a command, so a backup is written to the file %[1]s; if you mean that, use \"backup create %[1]s\"", words[0])
		}
		return oneFile(cmd, words)
	}
	verify := newVerify(f)
	kv.KeepWords(cmd)
	kv.KeepWords(verify)
	cmd.AddCommand(verify, bindFile(command.Respell(newBackup(f), "backup", "backup create")),
		bindFile(command.Respell(newRestore(f), "restore", "backup restore")))
	return cmd
}

// NewRestore returns "restore", the short spelling of "backup restore".
func NewRestore(f *command.Factory) *cobra.Command {
	cmd := newRestore(f)
	kv.KeepWords(cmd)
	return cmd
}

// bindFile turns the argument of a command into the key file=, so that a mistyped key is not taken for a file name.
func bindFile(cmd *cobra.Command) *cobra.Command {
	var file string
	use, check, run := cmd.Use, cmd.Args, cmd.RunE
	kv.Bind(cmd, kv.Arg{Key: "file", Usage: "the backup file, or -", Value: &file, Bare: true})
	cmd.Use, cmd.ValidArgsFunction = use, nil // the shell completes file names
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		var words []string
		if file != "" {
			words = []string{file}
		}
		if err := check(cmd, words); err != nil {
			return err
		}
		return run(cmd, words)
	}
	return cmd
}

// oneFile checks that a command has a file name as its only argument.
func oneFile(_ *cobra.Command, words []string) error {
	if len(words) != 1 || words[0] == "" {
		return command.Usage("give exactly one file name")
	}
	return nil
}

func newBackup(f *command.Factory) *cobra.Command {
	var partial bool
	var rate uint32
	cmd := &cobra.Command{
		Use:   "backup FILE",
		Short: "Save the running cluster to a file",
		Long: "Saves the durable sessions with their subscriptions and queued messages, the retained messages,\n" +
			"users, ACL rules, bans, API keys and cluster-wide settings. Clients stay connected. The backup\n" +
			"contains every message that the broker had acknowledged, but not yet delivered, when the backup\n" +
			"began.\n\n" +
			"An existing FILE is replaced only when the new backup is complete. If FILE is -, the backup goes to\n" +
			"standard output. The file is not encrypted, so it is created with permissions that let only its\n" +
			"owner read it. The command needs the admin role, and fails if a node is down unless you add\n" +
			"--partial.",
		Example: "  mqadmin backup cluster.backup\n  mqadmin backup cluster.backup --partial --rate 100",
		Args:    oneFile,
		RunE: func(cmd *cobra.Command, words []string) error {
			if rate == 0 {
				return command.Usage("--rate must be at least 1")
			}
			return backup(cmd.Context(), f, words[0], &pb.CreateBackupRequest{Partial: partial, BytesPerSecond: uint64(rate) << 20})
		},
	}
	cmd.Flags().BoolVar(&partial, "partial", false, "make the backup even if nodes are down; their messages are read from the second copies")
	cmd.Flags().Uint32Var(&rate, "rate", 8, "read at most this many MiB of messages per second")
	return cmd
}

func backup(ctx context.Context, f *command.Factory, path string, req *pb.CreateBackupRequest) (err error) {
	var contents *pb.BackupContents
	save := func(out io.Writer) (err error) {
		contents, err = download(ctx, f, req, out)
		return err
	}
	switch {
	case path != standardStream:
		err = writeFile(path, save)
	case f.IO.OutTTY:
		return command.Usage("a backup cannot be written to a terminal; give a file name or redirect the output")
	case f.OutputFormat() != output.Human:
		return command.Usage("--format and --jq cannot be used when the backup goes to standard output")
	default:
		err = save(f.IO.Out)
	}
	if err != nil {
		return err
	}
	warnAboutGaps(f, contents)
	sentence := "Saved " + describe(contents)
	if path == standardStream {
		f.Note("%s", sentence)
		return nil
	}
	f.SetField("contents", command.Message{Message: contents})
	return f.Summary(sentence+" to "+path, listFigures(contents)...)
}

// download writes a backup to out. It checks the file on the way, so that a fault shows now and not at the restore.
func download(ctx context.Context, f *command.Factory, req *pb.CreateBackupRequest, out io.Writer) (*pb.BackupContents, error) {
	ctx, cancel := f.LongContext(command.Unrecorded(ctx))
	defer cancel()
	conn, err := f.Conn(ctx)
	if err != nil {
		return nil, err
	}
	stream, err := pb.NewBackupServiceClient(conn).CreateBackup(ctx, req)
	if err != nil {
		return nil, err
	}
	progress := newProgress(f)
	defer progress.Close()
	file := backupfile.JoinParts(func() ([]byte, error) {
		resp, err := stream.Recv()
		if done, total := resp.GetMessagesDone(), resp.GetMessagesTotal(); total > 0 {
			progress.show(fmt.Sprintf("Saved %d/%d queued messages", done, total), command.Bar{Name: "messages", Done: int64(done), Total: int64(total)})
		}
		return resp.GetData(), err
	})
	return backupfile.Read(io.TeeReader(file, out), backupfile.Visitor{})
}

// writeFile replaces a file with what write produces, or leaves it as it is if write fails. A device or pipe is written directly.
func writeFile(path string, write func(io.Writer) error) error {
	if target, err := filepath.EvalSymlinks(path); err == nil {
		path = target
	}
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		file, err := os.OpenFile(path, os.O_WRONLY, 0)
		if err != nil {
			return err
		}
		return errors.Join(write(file), file.Close())
	}
	file, err := platform.CreatePrivateTemp(filepath.Dir(path), "."+filepath.Base(path)+".*.tmp")
	if pathErr, ok := errors.AsType[*fs.PathError](err); ok {
		return fmt.Errorf("cannot create a file in %s: %w", filepath.Dir(path), pathErr.Err)
	} else if err != nil {
		return err
	}
	defer os.Remove(file.Name())
	defer file.Close()
	if err := write(file); err != nil {
		return err
	}
	if err := errors.Join(file.Sync(), file.Close()); err != nil {
		return err
	}
	if err := os.Rename(file.Name(), path); err != nil {
		return err
	}
	if dir, err := os.Open(filepath.Dir(path)); err == nil {
		defer dir.Close()
		_ = dir.Sync() // Windows and some network file systems cannot sync a directory
	}
	return nil
}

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
