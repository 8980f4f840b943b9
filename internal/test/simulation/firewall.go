package simulation

// Verdict is what a firewall does with a packet.
type Verdict uint8

// The verdicts. With both, open connections fall silent.
const (
	// Drop lets an attempt to connect wait.
	Drop Verdict = iota + 1
	// Reject refuses it, as if no process were listening.
	Reject
)

func (v Verdict) String() string { return [...]string{Drop: "drops", Reject: "rejects"}[v] }

// AddFirewall blocks the connections that one host opens to another, until remove or Heal is called. Those that the other host
// opens keep working.
func (n *Network) AddFirewall(dialer, acceptor string, v Verdict) (remove func()) {
	d := direction{dialer, acceptor, v}
	n.block(d)
	return func() { n.unblock(d) }
}

// listBarriers returns everything that can block a pipe.
func (p *pipe) listBarriers() [3]direction {
	dialer, acceptor := p.from.host, p.to.host
	if p.isBack {
		dialer, acceptor = acceptor, dialer
	}
	return [...]direction{{from: p.from.host, to: p.to.host}, {dialer, acceptor, Drop}, {dialer, acceptor, Reject}}
}
