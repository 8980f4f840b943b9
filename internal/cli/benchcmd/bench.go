// Package benchcmd has the command that sends jobs through an MQTT broker, and reports their fate and speed. It uses MQTT only,
// so the broker may be of any kind.
package benchcmd

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/mqtt/loadgen"
)

const (
	// drainTime is how long the jobs that are under way may take after Ctrl-C.
	drainTime = 3 * time.Second
	// redrawInterval limits how often the progress is drawn.
	redrawInterval = 200 * time.Millisecond
)

// New returns the command "bench".
func New(f *command.Factory) *cobra.Command {
	o := &options{}
	cmd := &cobra.Command{
		Use:   "bench <mqtt://host:port>...",
		Short: "Send test jobs, and report their speed, losses and repeats",
		Long: "Sends numbered jobs to a shared group of its own workers, and checks that they arrive. It uses only\n" +
			"MQTT, so it also measures other brokers. The clients are spread over the given addresses, have durable\n" +
			"sessions, and change to the next address when a node fails. Their sessions are deleted at the end.\n" +
			"Without --rate, the load can slow down the broker's other clients.\n\n" +
			"An acknowledged job counts as lost if it is still missing after 30 seconds without progress; --timeout\n" +
			"changes that time. The exit code is 8 if jobs were lost or repeated although the QoS forbids it.\n\n" +
			"For TLS, use mqtts:// with the flags --cacert, --cert, --key and --server-name. The user must be\n" +
			"allowed to publish and subscribe to " + topicRoot + "/#.",
		Example: "  mqadmin bench mqtt://mqtt1:1883 mqtt://mqtt2:1883\n" +
			"  mqadmin bench mqtt://mqtt1:1883 --for 5m --rate 500 --workers 12 --job-time 20ms\n" +
			"  mqadmin bench mqtts://mqtt1:8883 --user ann --format json",
		Args: func(_ *cobra.Command, words []string) error { return o.parseEndpoints(words) },
		RunE: func(cmd *cobra.Command, _ []string) error {
			cfg, err := o.buildConfig(f, cmd.Flags())
			if err != nil {
				return err
			}
			return run(cmd.Context(), f, cfg)
		},
	}
	o.addFlags(cmd.Flags())
	command.MarkOffline(cmd)
	return cmd
}

func run(ctx context.Context, f *command.Factory, cfg loadgen.Config) (err error) {
	if cfg.Login.Version, err = loadgen.NegotiateVersion(ctx, cfg.PublishAt, cfg.Login); err != nil {
		return explainError(err)
	}
	flow := loadgen.New(cfg)
	defer func() {
		flow.Close()
		if err := flow.DeleteSessions(context.WithoutCancel(ctx)); err != nil && !f.IsAPIFormat() {
			f.Note("warning: could not delete the sessions whose client IDs begin with %s: %v", cfg.Name, err)
		}
	}()
	if err := flow.Connect(ctx); err != nil {
		return explainError(err)
	}
	flow.Start()
	ending := awaitJobs(ctx, f, flow, cfg.Count)
	r := result{Report: flow.Close(), qos: cfg.QoS, ending: ending}
	if r.Accepted > 0 {
		if err := r.print(f); err != nil {
			return err
		}
	}
	return r.judge()
}

// awaitJobs shows the progress on a terminal until the flow ends. total is 0 if the number of jobs is open.
func awaitJobs(ctx context.Context, f *command.Factory, flow *loadgen.Flow, total int64) error {
	progress := f.Progress()
	defer progress.Close()
	var drawn time.Time
	draw := func(c loadgen.Counts) {
		if drawn = time.Now(); f.IO.ErrTTY {
			progress.Report("", command.Bar{Name: "published", Done: c.Accepted, Total: max(total, c.Sent)},
				command.Bar{Name: "received", Done: c.Received, Total: max(total, c.Sent)})
		}
	}
	err := flow.Wait(ctx, func(c loadgen.Counts) {
		if time.Since(drawn) >= redrawInterval {
			draw(c)
		}
	})
	if ctx.Err() != nil { // the broker would count the jobs of a deleted session as lost
		flow.StopPublishing()
		draining, cancel := context.WithTimeout(context.WithoutCancel(ctx), drainTime)
		defer cancel()
		_ = flow.Wait(draining, nil) // the interruption is the outcome either way
	}
	draw(flow.Counts())
	return err
}
