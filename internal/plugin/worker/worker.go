// Package worker provides the built-in member of a declared group, which sinks and the call TakeJobs use.
//
// A member is a clean MQTT session within the process, so it needs no queue, retries or failover of its own, and operators see and
// control it like any other member. The connection only opens and ends that session. Jobs and their results pass directly between
// the member and its queue. A job of any QoS stays on its dispatcher's disk until the member ends it, and returns if the member or
// its node fails.
package worker

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"math"
	"net"
	"sync"

	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// MaxWindow is the largest Options.Window, because each job needs a packet identifier.
const MaxWindow = math.MaxUint16

// Host creates the members of one node.
type Host struct {
	// Dial opens a connection to the node, and calls onClosed when the node has finished with it.
	Dial func(l *session.Listener, onClosed func()) net.Conn
	// CheckReady returns the reason why the node cannot take a member yet, or nil.
	CheckReady func() error
	// OnTimeout is called for each job that has exceeded an ack timeout which its member applies itself.
	OnTimeout func()

	failures sync.Map // the last error, by client id
}

// CountTimeout reports a job that is overdue.
func (h *Host) CountTimeout() { h.OnTimeout() }

// SetFailure shows operators the error with which all jobs of a member fail. nil removes it, and must follow when the member ends.
func (h *Host) SetFailure(clientID string, err error) {
	if err == nil {
		h.failures.Delete(clientID)
	} else {
		h.failures.Store(clientID, fmt.Sprintf("%.*s", maxReason, err.Error()))
	}
}

// FindFailure returns the error from SetFailure, or "".
func (h *Host) FindFailure(clientID string) string {
	value, _ := h.failures.Load(clientID)
	text, _ := value.(string)
	return text
}

// Options describe a member.
type Options struct {
	Group groupinfo.Key
	// Name is shown to operators. The client id is $worker/NAME/RANDOM.
	Name string
	// Window is the number of jobs that the member holds at once. A smaller window of the group takes precedence. The member gets
	// fewer jobs if their size exceeds max_inflight_bytes or, without that setting, max_online_bytes.
	Window int
	// Prefetch is the number of further jobs that the member may get in advance while it is fast.
	Prefetch int
	// KeepsOrder makes Member.Retry and Member.Return recall all other jobs of the topic; see groupinfo.Declaration.BatchesInOrder.
	KeepsOrder bool
}

// Join adds a member to a group. ctx limits only this call. It fails whenever the node would refuse a client or its subscription,
// so the caller should try again after a pause.
func (h *Host) Join(ctx context.Context, o Options) (*Member, error) {
	if o.Window < 1 || o.Window > MaxWindow {
		return nil, fmt.Errorf("the window must be between 1 and %d", MaxWindow)
	}
	if err := h.CheckReady(); err != nil {
		return nil, fmt.Errorf("joining the group: %w", err)
	}
	m := newMember(message.WorkerPrefix+o.Name+"/"+rand.Text()[:12], o.Group.Subscription())
	m.keepsOrder = o.KeepsOrder
	if o.Prefetch > 0 {
		m.parallel = o.Window
	}
	m.conn = newConnection(h.Dial(&session.Listener{
		Name: o.Name, Type: "worker", Mountpoint: o.Group.Mountpoint, AllowedVersions: []byte{packet.V5},
		Traits: session.Traits{IsTrusted: true, IsMovable: true, Receiver: receiver{m}},
	}, m.closed.Close))
	stop := context.AfterFunc(ctx, m.conn.disconnect)
	err := m.conn.subscribe(m.clientID, m.filter, uint16(min(o.Window+o.Prefetch, MaxWindow)))
	if !stop() {
		err = cmp.Or(ctx.Err(), err)
	}
	go m.awaitEnd() // Leave and Abort wait for it
	if err != nil {
		m.Leave()
		return nil, fmt.Errorf("joining the group: %w", err)
	}
	return m, nil
}
