//go:build !mqadmin_minimal

package embedded

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"

	mqtt "github.com/mochi-mqtt/server/v2"

	"github.com/mqadmin/mqadmin/internal/base/pipe"
	"github.com/mqadmin/mqadmin/internal/broker/brokercmd"
	"github.com/mqadmin/mqadmin/internal/cli"
)

// Main is the main function of the program broker, with all its commands, flags and settings. It handles signals, tunes the
// garbage collector, and exits the process.
//
// setup adds hooks, listeners and subscriptions, and may be nil. It runs only in a process that serves. Main calls Serve
// when setup has returned, and the node accepts no client before that. An error of setup ends the program.
func Main(setup func(*Server) error) {
	ctx := context.Background()
	stdio := brokercmd.Stdio{In: os.Stdin, Out: pipe.Wrap(os.Stdout), Err: pipe.Wrap(os.Stderr), Environ: os.Environ(), Commands: cli.Answer}
	if setup != nil {
		p := newProgram(setup)
		ctx, stdio.Program = p.s.node.wanted, p
	}
	os.Exit(brokercmd.Main(ctx, os.Args, stdio))
}

// program implements broker.Program.
type program struct {
	extension
	setup   func(*Server) error
	isReady chan struct{} // closed when the Server needs its node
	failure chan error    // of setup or Serve
}

func newProgram(setup func(*Server) error) *program {
	p := &program{extension: extension{newServer(new(mqtt.Options))}, setup: setup, isReady: make(chan struct{}), failure: make(chan error, 1)}
	p.s.node.markLaunched()
	p.s.launch = func() error {
		var errs []error
		for _, m := range mapOptions(p.s.Options) {
			errs = append(errs, fmt.Errorf("%s has no effect with Main; set %s in the configuration file", m.option, m.setting))
		}
		if errs == nil {
			close(p.isReady)
		}
		return errors.Join(errs...)
	}
	return p
}

// Open runs setup on a goroutine, because a call of Subscribe or Publish waits for the node, which starts when Open has returned.
func (p *program) Open(log *slog.Logger) error {
	s := p.s
	s.Log, s.Options.Logger = log, log
	go func() {
		err := p.setup(s)
		if err == nil {
			err = s.Serve()
		}
		if err != nil && !errors.Is(err, ErrClosed) {
			p.failure <- err
			s.node.stop()
		}
	}()
	select {
	case <-p.isReady:
		return nil
	case <-s.node.wanted.Done():
	}
	select {
	case err := <-p.failure:
		return err
	default:
		return ErrClosed
	}
}

// Close returns an error of setup that has come after Open.
func (p *program) Close() (err error) {
	select {
	case err = <-p.failure:
	default:
	}
	p.s.release(err)
	return p.s.node.result
}
