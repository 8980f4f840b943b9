package sinkcmd

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"unicode/utf8"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/groupspec"
	"github.com/mqadmin/mqadmin/internal/admin/sinkspec"
	"github.com/mqadmin/mqadmin/internal/base/redact"
	"github.com/mqadmin/mqadmin/internal/base/textfile"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
	"github.com/mqadmin/mqadmin/internal/cluster/groupsetting"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

const (
	// stdinName is the file name that stands for standard input.
	stdinName = "-"
	// maxFileBytes keeps a request below the broker's limit of 1 MiB.
	maxFileBytes = 200 << 10
)

// settings are the arguments that describe a sink and its group.
type settings struct {
	target                                    sinkspec.Text
	group                                     groupspec.Text
	urlFile, sqlFile, secretFile, headersFile string
}

// source is a file with the value of a setting.
type source struct {
	key, usage  string
	path, value *string
}

func (s *settings) listSources() []source {
	return []source{
		{"url", "file with the address of the target, or - for standard input", &s.urlFile, &s.target.URL},
		{"sql", "postgres: file with the statement", &s.sqlFile, &s.target.SQL},
		{"secret", "http: file with the keys (whsec_…) that sign the requests", &s.secretFile, &s.target.Secret},
		{"headers", `http: file with further headers, as lines "Name: value"`, &s.headersFile, &s.target.Headers},
	}
}

func toArgKey(field string) string { return strings.ReplaceAll(field, "_", "-") }

// listArgs leaves out the settings that are always secret, because other users of the host can see arguments.
func (s *settings) listArgs() (args []kv.Arg) {
	add := func(field groupspec.Field) {
		args = append(args, kv.Arg{Key: toArgKey(field.Key), Usage: field.Usage, Value: field.Value, Enum: field.Words})
	}
	for _, field := range s.target.Fields() {
		if !field.IsSecret || field.Value == &s.target.URL {
			add(field.Field)
		}
	}
	for _, field := range s.group.Fields() {
		if field.Scope.Has(groupsetting.Sinks) {
			add(field)
		}
	}
	return args
}

func (s *settings) listFileArgs() (args []kv.Arg) {
	for _, file := range s.listSources() {
		args = append(args, kv.Arg{Key: file.key + "-file", Usage: file.usage, Value: file.path})
	}
	return args
}

// parse reads the files, and returns the given settings.
func (s *settings) parse(f *command.Factory) (*pb.SinkSettings, *pb.GroupSettings, error) {
	if hasPassword(s.target.URL) && !f.HTTP {
		f.Note("warning: other users of this host can see a password in an argument; use url-file instead")
	}
	hasReadStdin := false
	for _, file := range s.listSources() {
		switch {
		case *file.path == "":
			continue
		case *file.value != "":
			return nil, nil, command.Usage("give either %s or %[1]s-file, not both", file.key)
		case *file.path == stdinName && hasReadStdin:
			return nil, nil, command.Usage("only one file can be standard input")
		}
		text, err := readText(f, *file.path)
		if err != nil {
			return nil, nil, fmt.Errorf("reading %s-file: %w", file.key, err)
		}
		*file.value, hasReadStdin = text, hasReadStdin || *file.path == stdinName
	}
	target, targetErr := s.target.Parse()
	group, groupErr := s.group.Parse()
	err := cmp.Or(targetErr, groupErr)
	if e, ok := errors.AsType[*groupinfo.FieldError](err); ok {
		err = command.Usage("%s %s", toArgKey(e.Field), e.Rule)
	}
	return target, group, err
}

// hasPassword does not use package url, which refuses some lists of hosts.
func hasPassword(address string) bool {
	return strings.Contains(redact.URL(address), "://"+redact.Mask+":"+redact.Mask+"@")
}

// readText returns the content of a file without the white space around it.
func readText(f *command.Factory, path string) (string, error) {
	in := f.IO.In
	if path != stdinName {
		file, err := os.Open(path)
		if err != nil {
			return "", explainOpenError(path, err)
		}
		defer file.Close()
		in = file
	}
	data, err := io.ReadAll(io.LimitReader(in, maxFileBytes+1))
	switch text := strings.TrimSpace(string(textfile.Decode(data))); {
	case err != nil:
		return "", err
	case len(data) > maxFileBytes:
		return "", fmt.Errorf("%s is larger than %d KB", path, maxFileBytes>>10)
	case text == "":
		return "", fmt.Errorf("%s is empty", path)
	case !utf8.ValidString(text):
		return "", fmt.Errorf("%s is not UTF-8 text", path)
	default:
		return text, nil
	}
}

// explainOpenError does not repeat a secret that was given in place of its file.
func explainOpenError(path string, err error) error {
	if strings.HasPrefix(path, "whsec_") || redact.URL(path) != path {
		return errors.New("the argument must be the path of a file, and not the value itself")
	}
	return err
}
