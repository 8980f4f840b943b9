package router

import (
	"context"
	"errors"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Policy orders the members of a shared group (shared_subscription_policy). It acts in tierOf and chooseFrom. Not bound
// by it are followMember, for a member that has moved, and tryUnreachable, after an interrupted routing.
type Policy string

// Values of Policy.
const (
	// PreferLocal tries online members of this node before those of other nodes, unless they have just refused a
	// message.
	PreferLocal Policy = "prefer_local"
	// Random treats all online members alike: they take turns.
	Random Policy = "random"
	// LocalOnly tries only members of this node, even if it has none.
	LocalOnly Policy = "local_only"
	// PreferOnlineBeforeLocal has the same order as PreferLocal, which also tries all online
	// members before offline ones.
	PreferOnlineBeforeLocal Policy = "prefer_online_before_local"
	// ByTopic gives all messages of a topic to one online member, the same on every node.
	ByTopic Policy = "by_topic"
)

// dispatchToGroups sends m to one member of each matching shared group.
func (r *Router) dispatchToGroups(s *scratch, m *message.Message, o *session.PublishOptions, p *pending) {
	if len(s.groups) == 0 {
		return
	}
	policy := r.cfg.Settings().Policy
	if o.SharePolicy != "" {
		policy = Policy(o.SharePolicy)
	}
	mode := modePublish
	if o.Resumed {
		mode = modeResume
	}
	for _, g := range s.groups {
		d := unusedDispatches.Get().(*dispatch)
		d.message, d.key, d.mode, d.isOwned = m, g.key, mode, s.isOwned(m, o.Waker)
		d.router, d.group, d.policy, d.pending = r, g, policy, p
		if d.findMember() {
			p.addMatched(1)
			d.start(o.Waker)
		} else {
			p.addDestination()
			d.finishRefused()
		}
	}
}

// undelivered is a message of a shared group that needs a member.
type undelivered struct {
	message *message.Message
	key     groupKey
	except  *message.SessionID // session that does not get the message; may be nil
	// previous is Delivery.Previous; nil without a previous queue.
	previous  *queue.PreviousPlace
	inherited *inheritedCopy // nil unless another node keeps a copy
	mode      dispatchMode   // modeRedispatch unless set
	// isForeign: the message was stored before the metadata was wiped, so the members of its group may still join.
	isForeign bool
}

// HasOnlineMember reports whether a member of the group other than except is online on a
// reachable node. It is queue.Config.HasOnlineMember, which is called
// under the lock of a queue: nothing here may ask a queue.
func (r *Router) HasOnlineMember(except message.SessionID, name, filter string) bool {
	g := r.findGroup(except.Mountpoint, groupKey{name, filter})
	if g == nil {
		return false
	}
	d := &dispatch{undelivered: undelivered{message: &message.Message{}, except: &except}, router: r, group: g, policy: r.cfg.Settings().Policy, turn: 1}
	return d.chooseMember() != nil
}

// Redispatch sends a message of a shared group to another member than except, whose session ended
// before the message was sent. An empty except excludes no member: the session that had the message is
// only offline, and gets it back if no other member takes it. It is queue.Config.Redispatch.
//
// A stored message is tried once, because its queue tries again. All other messages are tried until
// a member has stored them.
func (r *Router) Redispatch(except message.SessionID, d queue.Delivery, stored bool, done func(error)) {
	phase := r.redispatching.enter()
	try := r.redispatchUntilStored
	if stored {
		try = r.redispatchOnce
	}
	inherited := inheritCopy(&d)
	onEnd := func(err error) {
		if err == nil {
			inherited.release()
		}
		r.redispatching.leave(phase)
		done(err)
	}
	o := undelivered{message: d.Message, key: groupKey{d.Group, d.Filter}, except: &except, previous: d.Previous, inherited: inherited}
	o.isForeign = d.FormerCluster != 0 && d.FormerCluster != r.cfg.Metadata.Cluster()
	if d.MayRepeat && d.Message.QoS > 1 {
		o.mode = modeRedispatchResume
	}
	if !r.startTask(func() { try(o, onEnd) }) { // the caller may hold locks of the queue
		onEnd(r.ctx.Err())
	}
}

// AwaitRedispatched waits until other members have the messages of sessions that ended.
func (r *Router) AwaitRedispatched(ctx context.Context) error { return r.redispatching.wait(ctx) }

// redispatchRetry is the pause before a message that no member could store is tried again.
const redispatchRetry = time.Second

// redispatchUntilStored repeats redispatchOnce until a member has stored the message, for example
// while all queues are full. It fails only after Close.
func (r *Router) redispatchUntilStored(o undelivered, done func(error)) {
	r.redispatchOnce(o, func(err error) {
		if err == nil || r.ctx.Err() != nil {
			done(err)
			return
		}
		if !errors.Is(err, queue.ErrFull) {
			r.cfg.Logger.Warn("could not pass an undelivered message to another subscriber of its shared subscription; retrying",
				"group", o.key.name, "filter", o.key.filter, "error", err)
		}
		r.wg.Go(func() {
			if !cadence.Sleep(r.ctx, redispatchRetry) {
				done(err)
				return
			}
			r.redispatchUntilStored(o, done)
		})
	})
}

// errGroupNotBack keeps a message for a group that has had no member since the metadata was wiped.
var errGroupNotBack = errors.New("the shared subscription has had no subscriber since the cluster metadata was replaced")

// redispatchOnce tries all members of the group but o.except. done is called once, without an error
// if a member has stored the message or the group has no other member.
func (r *Router) redispatchOnce(o undelivered, done func(error)) {
	p := newJoin(done)
	d := &dispatch{undelivered: o, router: r, group: r.findGroup(o.message.Mountpoint, o.key), policy: r.cfg.Settings().Policy, pending: p}
	switch {
	case d.findMember():
		r.counters.sharedRedispatch.Inc()
		d.start(wake.Waker{})
	case o.mode != modeRecall && !r.quorum.Load(): // the list of members may be outdated
		done(session.ErrNotReady)
	case o.isForeign:
		done(errGroupNotBack)
	default:
		d.finishRefused()
	}
}

// offerToOnline sends a message from the spool for an unreachable node to a member that is online,
// if there is one.
func (r *Router) offerToOnline(frame peer.Frame, written bool, done func(taken bool)) {
	f, isDirect := frame.(*peer.Direct)
	if !isDirect || f.Group == "" || f.Message.QoS > 1 && written {
		done(false)
		return
	}
	o := undelivered{message: f.Message, key: groupKey{f.Group, f.Filter}, mode: modeRecall}
	r.redispatchOnce(o, func(err error) { done(err == nil) })
}

// The tier of a member is the sum of these, so the last ones count most. Members of lower tiers are
// tried first.
const (
	tierElsewhere      = 1 << iota // on another node, unless the policy is Random or ByTopic
	tierRefused                    // has just refused a message, unless the policy is ByTopic
	tierOffline                    // has no connection
	tierUnreachable                // its node is unreachable
	tierRefusedStoring             // instead of tierRefused in the second pass, in which offline members are as good
	tierClean                      // only the spool for its node can store the message
)

// tierOf returns the tier of the members of a rank, and false if policy excludes them.
func (r *Router) tierOf(k rankKey, policy Policy) (tier int, ok bool) {
	here := k.node == r.cfg.Self
	if policy == LocalOnly && !here {
		return 0, false
	}
	if !here && policy != Random && policy != ByTopic {
		tier |= tierElsewhere
	}
	if k.refusedRecently && policy != ByTopic {
		tier |= tierRefused
	}
	if !k.online {
		tier |= tierOffline
	}
	if !here && !r.cfg.Links.IsUp(k.node) {
		tier |= tierUnreachable
	}
	return tier, true
}
