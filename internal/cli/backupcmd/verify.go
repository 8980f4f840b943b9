package backupcmd

import (
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/output"
	"github.com/mqadmin/mqadmin/internal/cluster/backup/backupfile"
)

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
