package brokercmd

import (
	"fmt"
	"strings"
	"testing"
)

// exitStatus stands in for *exec.ExitError.
type exitStatus int

func (s exitStatus) Error() string { return fmt.Sprint("exit status ", int(s)) }
func (s exitStatus) ExitCode() int { return int(s) }

// The diagnostics are those of OpenSSH 9.2, sudo 1.9 and the shells of Debian 12.
func TestFailedDeploymentNamesItsRemedy(t *testing.T) {
	const (
		logIn   = `check that "ssh -l pat mq1" logs you in`
		install = "install the package on that host"
		copying = "sudo broker deploy --local mq1"
	)
	for _, c := range []struct {
		status             int
		diagnostics        string
		want, inapplicable string
	}{
		{255, "Host key verification failed.\r\n", "Host key verification failed; " + logIn, install},
		{255, "pat@mq1: Permission denied (publickey).\r\n", logIn, install},
		{1, "sudo: broker: command not found\n", install, copying},
		{127, "sh: 1: broker: not found\n", install, copying},
		{127, "bash: line 1: sudo: command not found\n", "--user root", install},
		{1, "sudo: a terminal is required to read the password; either use the -S option to read from standard input " +
			"or configure an askpass helper\nsudo: a password is required\n", "sudo asks for a password", "-S"},
		{1, "pat is not in the sudoers file.\nThis incident has been reported.\n", copying, install},
		{1, "a banner\nerror: the disk is full\n", "mq1: the disk is full", copying},
	} {
		got := deployOptions{dir: "c", user: "pat"}.explainFailure("mq1", exitStatus(c.status), []byte(c.diagnostics)).Error()
		if !strings.Contains(got, c.want) || strings.Contains(got, c.inapplicable) || strings.ContainsAny(got, "\r\n") {
			t.Errorf("%q became %q; want one line with %q and without %q", c.diagnostics, got, c.want, c.inapplicable)
		}
	}
}
