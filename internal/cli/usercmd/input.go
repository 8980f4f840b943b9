package usercmd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"golang.org/x/term"
	"google.golang.org/grpc"

	"github.com/mqadmin/mqadmin/internal/base/textfile"
	"github.com/mqadmin/mqadmin/internal/cli/command"
)

const (
	// stdinName is the file name that stands for standard input.
	stdinName = "-"
	// partSize is the size of the parts of an upload in bytes. A request may have 1 MiB.
	partSize = 512 << 10
	// maxPasswordInput is more than the longest password of MQTT takes in any encoding, in bytes.
	maxPasswordInput = 256 << 10
	// fileTimeout replaces the default of --timeout for calls that may transfer many megabytes.
	fileTimeout = 2 * time.Minute
)

func addPasswordFlags(cmd *cobra.Command, fromStdin, generate *bool) {
	cmd.Flags().BoolVar(fromStdin, "password-stdin", false, "read the password from standard input")
	cmd.Flags().BoolVar(generate, "generate-password", false, "let the broker choose a random password, and print it")
}

// readPassword reads a password from standard input, or asks for it. A password is never an argument, because other
// users of the host can see arguments.
func readPassword(f *command.Factory, fromStdin bool) (password string, err error) {
	var data, rest []byte
	switch terminal, isFile := f.IO.In.(*os.File); {
	case isFile && f.IO.InTTY:
		data, err = askPassword(f, terminal)
	case fromStdin:
		data, err = io.ReadAll(io.LimitReader(f.IO.In, maxPasswordInput))
		data, rest, _ = bytes.Cut(textfile.Decode(data), []byte("\n"))
	default:
		return "", command.Usage("there is no terminal to ask for the password; pipe it in and add --password-stdin")
	}
	switch {
	case err != nil:
		return "", fmt.Errorf("reading the password: %w", err)
	case len(bytes.TrimSpace(rest)) > 0:
		return "", command.Usage("standard input has more than one line; it must contain only the password")
	case len(data) == 0:
		return "", command.Usage("the password is empty")
	case !utf8.Valid(data):
		return "", command.Usage("the password is not valid UTF-8")
	case len(bytes.TrimSpace(data)) < len(data):
		f.Note("warning: the password begins or ends with a space, which clients must send too")
	}
	return string(data), nil
}

func askPassword(f *command.Factory, terminal *os.File) ([]byte, error) {
	var answers [2][]byte
	for i, prompt := range []string{"Password: ", "Repeat the password: "} {
		fmt.Fprint(f.IO.Err, prompt)
		answer, err := term.ReadPassword(int(terminal.Fd()))
		fmt.Fprintln(f.IO.Err)
		if err != nil {
			return nil, err
		}
		answers[i] = answer
	}
	if !bytes.Equal(answers[0], answers[1]) {
		return nil, errors.New("the two passwords differ")
	}
	return answers[0], nil
}

// readParts reads a file, or standard input, and splits it for an upload. An empty path has no parts.
func readParts(f *command.Factory, path string) ([][]byte, error) {
	data, err := readInput(f, path)
	return slices.Collect(slices.Chunk(data, partSize)), err
}

func readInput(f *command.Factory, path string) ([]byte, error) {
	switch path {
	case "":
		return nil, nil
	case stdinName:
		return io.ReadAll(f.IO.In)
	}
	return os.ReadFile(path)
}

// fileContext returns the context for a call that transfers a file.
func fileContext(ctx context.Context, f *command.Factory) (context.Context, context.CancelFunc) {
	if f.TimeoutSet {
		return f.Context(ctx)
	}
	return context.WithTimeout(ctx, fileTimeout)
}

// upload makes a call with a stream of requests.
func upload[C, Req, Resp any](ctx context.Context, f *command.Factory, newClient func(grpc.ClientConnInterface) C,
	call func(C, context.Context, ...grpc.CallOption) (grpc.ClientStreamingClient[Req, Resp], error), requests []*Req,
) (*Resp, error) {
	ctx, cancel := fileContext(ctx, f)
	defer cancel()
	conn, err := f.Conn(ctx)
	if err != nil {
		return nil, err
	}
	stream, err := call(newClient(conn), ctx)
	if err != nil {
		return nil, err
	}
	for _, req := range requests {
		if err := stream.Send(req); errors.Is(err, io.EOF) {
			break // the broker has ended the call, and CloseAndRecv returns the reason
		} else if err != nil {
			return nil, err
		}
	}
	return stream.CloseAndRecv()
}
