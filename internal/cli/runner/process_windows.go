package runner

import (
	"os/exec"
	"syscall"
)

// isolateProcess gives the program its own process group, so that Ctrl-C reaches only the worker. The end of the context kills the
// program at once, but not its children.
func isolateProcess(cmd *exec.Cmd) (endChildren func()) {
	cmd.SysProcAttr = &syscall.SysProcAttr{CreationFlags: syscall.CREATE_NEW_PROCESS_GROUP}
	return func() {}
}
