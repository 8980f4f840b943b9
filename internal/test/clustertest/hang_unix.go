//go:build unix

package clustertest

import "syscall"

// Hang stops the process's clock, as a virtual machine that is not scheduled
// any more; Resume lets it go on.
func (n *Node) Hang() error { return n.cmd.Process.Signal(syscall.SIGSTOP) }

// Resume ends Hang.
func (n *Node) Resume() error {
	defer n.Disturb()() // the others may have taken over its sessions
	return n.cmd.Process.Signal(syscall.SIGCONT)
}
