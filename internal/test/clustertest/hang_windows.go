package clustertest

import "errors"

// Hang needs the signals of Unix.
func (n *Node) Hang() error { return errors.ErrUnsupported }

// Resume needs the signals of Unix.
func (n *Node) Resume() error { return errors.ErrUnsupported }
