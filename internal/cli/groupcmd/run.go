package groupcmd

import (
	"context"
	"time"

	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
)

// effectResponse is the response of a call that changes jobs.
type effectResponse interface{ GetEffect() *pb.Effect }

// longestChange is a deadline for the broker, which ends most calls without one after a minute.
const longestChange = 30 * 24 * time.Hour

// jobChange is a command that deletes or moves jobs or dead letters.
type jobChange struct {
	// question asks for confirmation, unless it is empty.
	question string
	// unchanged replaces "Done" if the call has changed nothing, and reason explains it. Both may be empty.
	unchanged, reason string
	// isQuick: the default of --timeout applies, because the time does not depend on the backlog.
	isQuick bool
	call    func(ctx context.Context, c pb.GroupServiceClient, isDryRun bool) (effectResponse, error)
	// callService replaces call for a method of another service.
	callService func(ctx context.Context, conn grpc.ClientConnInterface, isDryRun bool) (effectResponse, error)
	// check returns the error for a complete answer that falls short of the command's goal. It may be nil.
	check func(effectResponse) error
}

// run asks for confirmation, makes the call, and prints its result.
func (c jobChange) run(ctx context.Context, f *command.Factory) error {
	if err := c.confirm(ctx, f); err != nil {
		return err
	}
	resp, err := c.send(ctx, f, false)
	if err != nil {
		return f.PrintEffect("Done", nil, err)
	}
	effect := resp.GetEffect()
	if r, ok := resp.(interface{ GetFailures() []*pb.NodeFailure }); ok && len(r.GetFailures()) > 0 {
		return f.PrintPartialEffect(effect, r.GetFailures())
	}
	if c.check != nil {
		if err := c.check(resp); err != nil {
			f.NoteChanges(effect.GetCounts())
			return err
		}
	}
	if c.unchanged != "" && effect != nil && !effect.GetChanged() {
		f.NoteWarnings(effect.GetWarnings())
		return f.Unchanged(c.unchanged, c.reason)
	}
	return f.PrintEffect("Done", effect, nil)
}

// confirm puts the numbers of a dry run into the question.
func (c jobChange) confirm(ctx context.Context, f *command.Factory) error {
	if c.question == "" || !f.AsksFirst() {
		return nil
	}
	preview, err := c.send(command.Unrecorded(ctx), f, true)
	switch {
	case command.IsGoalReached(err):
		return f.Confirm(c.question)
	case err != nil:
		return err
	}
	return f.ConfirmEffect(c.question, preview.GetEffect())
}

func (c jobChange) send(ctx context.Context, f *command.Factory, isDryRun bool) (effectResponse, error) {
	limit := f.LongContext
	if c.isQuick {
		limit = f.Context
	}
	ctx, cancel := limit(ctx)
	defer cancel()
	ctx, cancelCall := context.WithTimeout(ctx, longestChange)
	defer cancelCall()
	conn, err := f.Conn(ctx)
	if err != nil {
		return nil, err
	}
	if c.callService != nil {
		return c.callService(ctx, conn, isDryRun)
	}
	return c.call(ctx, pb.NewGroupServiceClient(conn), isDryRun)
}
