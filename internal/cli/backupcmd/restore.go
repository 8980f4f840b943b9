package backupcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/output"
	"github.com/mqadmin/mqadmin/internal/cluster/backup/backupfile"
)

// partSize is the size of the parts of an upload in bytes. A request may have 1 MiB.
const partSize = 512 << 10

func newRestore(f *command.Factory) *cobra.Command {
	var cancel bool
	cmd := &cobra.Command{
		Use:   "restore {FILE | --cancel}",
		Short: "Load a backup file into a cluster without sessions",
		Long: "Restores a file that the \"backup\" command wrote, and spreads the sessions over the nodes of the\n" +
			"cluster. The cluster can have any number of nodes. The cluster must have no sessions, and all its\n" +
			"nodes must be running. The command adds the backup's retained messages, users, ACL rules, bans, API\n" +
			"keys and settings to the data that the cluster already has. If FILE is -, the command reads standard\n" +
			"input. The command needs the admin role.\n\n" +
			"The whole file is checked first, so a damaged file changes nothing. After the file has been checked,\n" +
			"the cluster refuses clients until the restore has finished. If the restore is interrupted, run the\n" +
			"command again, or give up with --cancel. If a message in the backup was delivered after the backup\n" +
			"was made, the client receives that message a second time after the restore.\n\n" +
			"If the cluster has sessions and its last restore loaded the same file, nothing changes.",
		Example: "  mqadmin restore cluster.backup --dry-run\n  mqadmin restore cluster.backup\n  mqadmin restore --cancel",
		Args: func(cmd *cobra.Command, words []string) error {
			switch {
			case !cancel:
				return oneFile(cmd, words)
			case len(words) > 0:
				return command.Usage("--cancel takes no file")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, words []string) error {
			if cancel {
				return cancelRestore(cmd.Context(), f)
			}
			return restore(cmd.Context(), f, words[0])
		},
	}
	cmd.Flags().BoolVar(&cancel, "cancel", false, "give up an unfinished restore: delete its sessions and accept clients again")
	command.MarkChanging(cmd)
	return cmd
}

func restore(ctx context.Context, f *command.Factory, path string) error {
	file, size, err := openFile(f, path)
	if err != nil {
		return err
	}
	defer file.Close()
	resp, err := upload(ctx, f, &pb.RestoreBackupRequest{DryRun: f.DryRun}, file, size)
	if err != nil {
		return err
	}
	f.SetChanged(resp.GetChanged())
	sentence := command.Tense(f.DryRun, "Restored ", "Would restore ") + describe(resp.GetContents())
	if resp.GetChanged() {
		warnAboutGaps(f, resp.GetContents())
	} else {
		sentence = command.Tense(f.DryRun, "Nothing changed", "Nothing would change") + ": this backup has already been restored"
	}
	if n := resp.GetExpiredSessions(); n > 0 {
		f.Note("warning: the expiry interval of %s has passed; expired sessions end as soon as they are restored", human.Count(n, "session"))
	}
	if bridges := resp.GetSkippedBridges(); len(bridges) > 0 {
		f.Note("warning: the restore leaves out %s of bridges that this cluster does not run: %s",
			human.Count(resp.GetSkippedMessages(), "message"), output.Escape(strings.Join(bridges, ", ")))
	}
	return f.Summary(sentence, append(listFigures(resp.GetContents()), command.Figure{Name: "changed", Value: resp.GetChanged()},
		command.Figure{Name: "expired_sessions", Value: resp.GetExpiredSessions()}, command.Figure{Name: "skipped_messages", Value: resp.GetSkippedMessages()},
		command.Figure{Name: "deleted_sessions", Value: resp.GetDeletedSessions()}, command.Figure{Name: "dry_run", Value: f.DryRun})...)
}

func cancelRestore(ctx context.Context, f *command.Factory) error {
	resp, err := upload(ctx, f, &pb.RestoreBackupRequest{DryRun: f.DryRun, Cancel: true}, strings.NewReader(""), 0)
	if err != nil {
		return err
	}
	f.SetChanged(resp.GetChanged())
	sentence := "There is no unfinished restore"
	if resp.GetChanged() {
		sentence = command.Tense(f.DryRun, "Canceled the restore and deleted ", "Would cancel the restore and delete ") +
			human.Count(resp.GetDeletedSessions(), "session")
	}
	return f.Summary(sentence, command.Figure{Name: "changed", Value: resp.GetChanged()},
		command.Figure{Name: "deleted_sessions", Value: resp.GetDeletedSessions()}, command.Figure{Name: "dry_run", Value: f.DryRun})
}

// upload sends the options and the file, and waits for the result.
func upload(ctx context.Context, f *command.Factory, options *pb.RestoreBackupRequest, file io.Reader, size int64) (*pb.RestoreBackupResponse, error) {
	ctx, cancel := f.LongContext(ctx)
	defer cancel()
	conn, err := f.Conn(ctx)
	if err != nil {
		return nil, err
	}
	stream, err := pb.NewBackupServiceClient(conn).RestoreBackup(ctx)
	if err != nil {
		return nil, err
	}
	progress := newProgress(f)
	defer progress.Close()
	var sent int64
	for req := options; ; {
		if err := stream.Send(req); errors.Is(err, io.EOF) {
			break // the broker has ended the call, and CloseAndRecv returns the reason
		} else if err != nil {
			return nil, err
		}
		if sent += int64(len(req.GetData())); sent >= 1<<20 {
			progress.show(fmt.Sprintf("Uploaded %d MiB", sent>>20), command.Bar{Name: "MiB uploaded", Done: sent >> 20, Total: size >> 20})
		}
		part, err := io.ReadAll(io.LimitReader(file, partSize))
		if err != nil {
			return nil, err
		}
		if len(part) == 0 {
			break
		}
		req = &pb.RestoreBackupRequest{Data: part}
	}
	return stream.CloseAndRecv()
}

func newVerify(f *command.Factory) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "verify FILE",
		Short: "Check a backup file and show what it contains",
		Long: "Reads the whole file, checks its records and its checksum, and prints the number of sessions, messages,\n" +
			"users and other entries. The command needs no broker. If FILE is -, it reads standard input. The exit\n" +
			"code is 8 if the file is damaged, truncated or not a backup.",
		Example: "  mqadmin backup verify cluster.backup",
		Args:    oneFile,
		RunE:    func(_ *cobra.Command, words []string) error { return verify(f, words[0]) },
	}
	command.MarkOffline(cmd)
	return cmd
}

func verify(f *command.Factory, path string) error {
	file, _, err := openFile(f, path)
	if err != nil {
		return err
	}
	defer file.Close()
	contents, err := backupfile.Read(file, backupfile.Visitor{})
	if _, ok := errors.AsType[*backupfile.InvalidError](err); ok {
		return &command.Failure{Code: command.ExitCheck, Reason: "INVALID_FILE", Message: err.Error()}
	} else if err != nil {
		return err
	}
	warnAboutGaps(f, contents)
	figures := listFigures(contents)
	if f.OutputFormat() != output.Human {
		f.SetField("contents", command.Message{Message: contents})
		return f.Summary("", figures...)
	}
	lines := []string{"The backup file is intact."}
	for _, figure := range figures {
		if at, ok := figure.Value.(time.Time); ok {
			figure.Value = at.UTC().Format(time.RFC3339)
		}
		if figure.Value != nil {
			lines = append(lines, fmt.Sprintf("%-17s %v", figure.Name, figure.Value))
		}
	}
	return f.Text(lines...)
}

// openFile opens a backup file or standard input. size is 0 if it is unknown.
func openFile(f *command.Factory, path string) (_ io.ReadCloser, size int64, err error) {
	if path == standardStream {
		if f.IO.InTTY {
			return nil, 0, command.Usage("a backup cannot be read from a terminal; give a file name or redirect the input")
		}
		return io.NopCloser(f.IO.In), 0, nil
	}
	file, err := os.Open(path)
	if err != nil {
		return nil, 0, err
	}
	if info, err := file.Stat(); err == nil && info.Mode().IsRegular() {
		size = info.Size()
	}
	return file, size, nil
}
