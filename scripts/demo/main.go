// The command demo shows the broker in half a minute: it starts a cluster of three on loopback,
// joins it with mqadmin, sends QoS 2 messages into a shared subscription with a consumer on every
// node, and proves with the brokers' own counters that none was lost and none came twice. It then
// shows a work queue. On a terminal the cluster then keeps running for further commands.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/term"
)

// options are the command line.
type options struct {
	bin      string
	messages int
	stay     bool // leave the cluster running until a signal
}

func main() {
	var o options
	flag.StringVar(&o.bin, "bin", "bin", "`directory` with the broker and mqadmin programs")
	flag.IntVar(&o.messages, "messages", 20_000, "how many messages to publish")
	flag.Parse()
	o.stay = term.IsTerminal(int(os.Stdin.Fd())) && term.IsTerminal(int(os.Stdout.Fd()))
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	err := run(ctx, o, os.Stdout)
	stop()
	if err != nil {
		fmt.Fprintf(os.Stderr, "error: %v\n", err)
		os.Exit(1)
	}
}

// run is the whole demo. Its error is nil only if every broker stopped cleanly, and every count was
// right or Ctrl-C on a terminal came first. When it returns, the brokers and their directory are
// always removed.
func run(ctx context.Context, o options, out io.Writer) (err error) {
	dir, err := os.MkdirTemp("", "mqadmin-demo-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	c, err := newCluster(dir, o.bin, out)
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			c.explain(os.Stderr)
		}
		fmt.Fprintln(out, "stopping the brokers and removing their files")
		err = errors.Join(err, c.stop(interrupted(ctx)))
	}()
	err = c.start(ctx)
	if err == nil {
		err = c.prove(ctx, o.messages)
	}
	if err == nil {
		err = c.showWorkQueue(ctx)
	}
	switch {
	case err != nil && o.stay && interrupted(ctx): // the user has ended the demo
		fmt.Fprintln(out, "\ninterrupted before all messages were counted")
		return nil
	case err != nil:
		return err
	}
	if o.stay {
		c.suggest()
		<-ctx.Done()
		fmt.Fprintln(out)
	}
	return nil
}

// interrupted reports whether Ctrl-C ended ctx: then the terminal has sent the
// same signal to the brokers.
func interrupted(ctx context.Context) bool {
	return ctx.Err() != nil && strings.HasPrefix(context.Cause(ctx).Error(), os.Interrupt.String())
}

// seconds prints a duration as people say it.
func seconds(d time.Duration) string { return fmt.Sprintf("%.1f s", d.Seconds()) }

// thousands prints a number with a comma between groups of three digits.
func thousands(n int64) string {
	s := strconv.FormatInt(n, 10)
	for i := len(s) - 3; i > 0 && s[i-1] != '-'; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}
