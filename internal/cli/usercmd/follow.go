package usercmd

import (
	"bytes"
	"context"
	"errors"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
)

// followPause is the time between two readings of the file.
const followPause = 2 * time.Second

var errNotReady = errors.New("the node is not ready")

// follower applies each version of a file once. It survives all errors, because in Kubernetes its end would make the broker's pod unready.
type follower struct {
	read       func() ([]byte, error)
	checkReady func(context.Context) error
	apply      func(ctx context.Context, file []byte) error
	report     func(error)

	finished    *[]byte // the last version that was applied or is invalid
	lastFailure string
}

func followFile(ctx context.Context, f *command.Factory, o applyOptions) error {
	switch {
	case o.file == stdinName:
		return command.Usage("--follow needs a file, not standard input")
	case f.MustChange || f.IsAPIFormat():
		return command.Usage("--follow cannot be used with --must-change, --jq or --format api")
	case o.prune && f.AsksFirst():
		return command.Usage("--follow cannot ask before each deletion; add --yes, or omit --prune")
	}
	w := follower{
		read:       func() ([]byte, error) { return readManifest(f, o.file) },
		checkReady: func(ctx context.Context) error { return checkReady(ctx, f) },
		apply: func(ctx context.Context, file []byte) error {
			return applyFile(ctx, f, o, file)
		},
		report: func(err error) {
			f.Note("warning: %s is not applied yet: %s", o.file, command.Explain(ctx, err, f.Name, "").Message)
		},
	}
	following, cancel := f.UntilOutputCloses(ctx)
	defer cancel()
	_ = w.run(following) // it only ends with its context
	return ctx.Err()
}

// checkReady keeps the file from a node that is still looking for its cluster, because such a node discards its users when it joins.
func checkReady(ctx context.Context, f *command.Factory) error {
	status, err := command.Ask(ctx, f, pb.NewNodeServiceClient, pb.NodeServiceClient.GetNodeStatus, &pb.GetNodeStatusRequest{})
	if err == nil && !status.GetReady() {
		return errNotReady
	}
	return err
}

func (w *follower) run(ctx context.Context) error {
	for {
		switch err := w.applyIfChanged(ctx); {
		case ctx.Err() != nil:
		case err == nil:
			w.lastFailure = ""
		case err.Error() != w.lastFailure:
			w.lastFailure = err.Error()
			w.report(err)
		}
		select {
		case <-time.After(followPause):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (w *follower) applyIfChanged(ctx context.Context) error {
	file, err := w.read()
	if err != nil || w.finished != nil && bytes.Equal(file, *w.finished) {
		return err
	}
	w.finished = nil // a call that fails may still have changed the cluster
	if err := w.checkReady(ctx); err != nil {
		return err
	}
	err = w.apply(ctx, file)
	if err == nil || command.ExitCode(err) == command.ExitUsage {
		w.finished = &file
	}
	return err
}
