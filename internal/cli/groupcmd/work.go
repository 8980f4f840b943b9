package groupcmd

import (
	"cmp"
	"context"
	"errors"
	"os/exec"

	"github.com/spf13/cobra"

	"github.com/mqadmin/mqadmin/api/worker"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
	"github.com/mqadmin/mqadmin/internal/cli/runner"
)

func newWork(f *command.Factory) *cobra.Command {
	var t target
	var parallel uint32
	cmd := &cobra.Command{
		Use:   "work",
		Short: "Run a program for each job of a declared group",
		Long: "Runs COMMAND for each job, without a shell. The payload is on standard input, and the environment has\n" +
			"JOB_ID, JOB_TOPIC, JOB_ATTEMPT, JOB_RECEIVED_AT, JOB_CLIENT_ID and JOB_QOS. Exit code 0 completes the\n" +
			"job, and any other is a failed attempt. A job can run more than once, always with the same JOB_ID.\n" +
			"A dead letter has the last line of standard error. While all jobs fail, the worker slows down, and\n" +
			"the jobs use up no attempts.\n\n" +
			"The MQTT 5 properties are in JOB_CONTENT_TYPE, JOB_RESPONSE_TOPIC, JOB_CORRELATION_DATA (in Base64)\n" +
			"and JOB_PROPERTIES (a JSON array of objects with name and value). A copy from a history has its own\n" +
			"JOB_ID, and that of its original in JOB_ORIGINAL_ID.\n\n" +
			"On SIGTERM or Ctrl-C the worker finishes its jobs and takes no more. If it is killed, its jobs return\n" +
			"to the group. If its node restarts, it connects again while its programs continue. If a job exceeds\n" +
			"ack-timeout, its program and that program's children get SIGTERM, and SIGKILL ten seconds later.\n" +
			"\"group release\" does the same for all jobs.\n" +
			"If COMMAND cannot be started, the worker ends, and no attempt is counted.\n\n" +
			"The command requires the operator role, or an API key with the role worker for this group. No MQTT\n" +
			"login is needed, and ACL rules do not apply.",
		Example: "  mqadmin group work name=billing --parallel 4 -- sh invoice.sh",
		RunE: func(cmd *cobra.Command, words []string) error {
			return work(cmd.Context(), f, t, parallel, words[cmd.ArgsLenAtDash():])
		},
	}
	kv.Bind(cmd, t.listArgs(f, "name")...)
	cmd.Use += " -- COMMAND [ARG]..."
	bindKeys := cmd.Args
	cmd.Args = func(cmd *cobra.Command, words []string) error {
		dash := cmd.ArgsLenAtDash()
		if dash < 0 || dash == len(words) {
			return command.Usage("the program to run is missing; write it after --, as in: name=billing -- ./invoice.sh")
		}
		return bindKeys(cmd, words[:dash])
	}
	cmd.Flags().Uint32Var(&parallel, "parallel", 1, "number of jobs to run at once")
	command.MarkAnyOneNode(cmd)
	return cmd
}

func work(ctx context.Context, f *command.Factory, t target, parallel uint32, program []string) error {
	if parallel < 1 || parallel > runner.MaxParallel {
		return command.Usage("--parallel must be between 1 and %d", runner.MaxParallel)
	}
	if f.IsAPIFormat() {
		return command.Usage("this command prints only the output of its program, so --format api and --jq do not apply")
	}
	if _, err := exec.LookPath(program[0]); err != nil {
		return command.Usage("cannot run %q: %v", program[0], errors.Unwrap(err))
	}
	dialing, cancel := f.Context(ctx)
	defer cancel()
	conn, err := f.Conn(dialing)
	if err != nil {
		return err
	}
	ctx, stop := f.UntilOutputCloses(ctx)
	defer stop()
	return runner.Run(ctx, runner.Config{
		Worker: worker.Config{
			Conn: conn, Group: t.name, Topic: t.topic, Mountpoint: t.mountpoint,
			Concurrency: int(parallel), DisablePrefetch: true, ConfirmTimeout: cmp.Or(f.Timeout, command.DefaultTimeout),
		},
		Program: program, Stdout: f.IO.Out, Stderr: f.IO.Err, Note: f.Note,
	})
}
