//go:build unix

package databasetest

import (
	"os"
	"os/exec"
	"syscall"
)

// killChildren pauses the server while its children die. Otherwise they would go on answering queries when new connections are
// refused already, which a client sees as many short outages.
func killChildren(server *os.Process) {
	_ = server.Signal(syscall.SIGSTOP) // the caller's Kill reports the error
	for _, pid := range childrenOf(server.Pid) {
		_ = syscall.Kill(pid, syscall.SIGKILL) // it may have ended by itself
	}
}

func setUser(c *exec.Cmd, uid, gid uint32) {
	c.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uid, Gid: gid}}
}
