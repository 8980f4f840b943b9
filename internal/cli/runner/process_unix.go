//go:build unix

package runner

import (
	"os/exec"
	"syscall"
	"time"
)

// childPoll is the time between two checks for children, for which only their parent could wait.
const childPoll = 50 * time.Millisecond

// isolateProcess gives the program its own process group, so that Ctrl-C reaches only the worker, and the end of the context
// reaches the program's children too. endChildren follows cmd.Wait. If the program was terminated, it gives the children
// the rest of killDelay, because a shell exits at once, and then kills those that are left.
func isolateProcess(cmd *exec.Cmd) (endChildren func()) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	endWithParent(cmd.SysProcAttr)
	signalGroup := func(s syscall.Signal) error { return syscall.Kill(-cmd.Process.Pid, s) }
	var killAt time.Time // cmd.Wait returns after cmd.Cancel
	cmd.Cancel = func() error {
		killAt = time.Now().Add(killDelay)
		return signalGroup(syscall.SIGTERM)
	}
	return func() {
		for !killAt.IsZero() && signalGroup(0) == nil {
			if time.Now().After(killAt) {
				_ = signalGroup(syscall.SIGKILL) // the last child may just have ended
				return
			}
			time.Sleep(childPoll)
		}
	}
}
