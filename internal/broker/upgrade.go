package broker

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"sync"

	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/legacy/formerlog"
	"github.com/mqadmin/mqadmin/internal/legacy/upgrade"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// upgrader converts the data of earlier releases, after it has checked that a rolling upgrade can work.
type upgrader struct {
	live    *config.Live
	log     *logging.Logger
	waiting func(text string)
	sys     *System
	losses  *loss.Ledger
	id      *identity
	port    *peer.Port
}

// convertMetadataLogs converts the Raft logs of the first release. That release could not open them afterwards, so the members are
// checked first. Until then only their addresses are known.
func (u *upgrader) convertMetadataLogs() error {
	log := u.log.With("part", "raft")
	return meta.ConvertLogs(u.id.dir, func(old, converted string) error {
		check := func(former *formerlog.Log) error {
			snaps, err := u.sys.Disk.OpenSnapshots(filepath.Dir(old), 1, logging.HCLog(log))
			if err != nil {
				return err
			}
			servers, err := former.ListServers(snaps)
			if err != nil {
				return err
			}
			var members []*state.Member
			for _, s := range servers {
				id, _ := message.ParseNodeID(string(s.ID)) // no node answers to an invalid id
				members = append(members, &state.Member{ID: id, Name: string(s.Address), Address: string(s.Address)})
			}
			return u.checkMemberVersions(members)
		}
		return formerlog.Convert(u.sys.Disk.FS(), old, converted, check, log)
	})
}

// memberRelease is what a starting node has learned about another member.
type memberRelease struct {
	*state.Member
	kind    releaseKind
	version string // of its process
}

type releaseKind int

const (
	releaseUnknown releaseKind = iota // the member does not answer
	releaseTooOld
	releasePrevious
	releaseCurrent
)

// checkMemberVersions refuses the start if a rolling upgrade cannot work. The check precedes the conversion of the message store, so
// that the operator can go back to the release that ran here before.
//
// A member that does not answer cannot prevent the start by itself, because it may be lost. If it returns with a release that is too
// old, the handshake refuses it.
func (u *upgrader) checkMemberVersions(members []*state.Member) error {
	others := slices.DeleteFunc(slices.Clone(members), func(m *state.Member) bool { return m.ID == u.id.node })
	releases := make([]memberRelease, len(others))
	var asking sync.WaitGroup
	for i, m := range others {
		asking.Go(func() { releases[i] = askRelease(u.port, m) })
	}
	asking.Wait()
	return checkReleases(releases)
}

func askRelease(port *peer.Port, m *state.Member) memberRelease {
	other, isPrevious, err := port.AskRelease(context.Background(), m.Address)
	if old, isTooOld := peer.FindOldNode(err); isTooOld && old.Node == m.ID {
		return memberRelease{m, releaseTooOld, old.Version}
	}
	switch {
	case err != nil || other.Node != m.ID:
		return memberRelease{Member: m}
	case isPrevious:
		return memberRelease{m, releasePrevious, other.Version}
	}
	return memberRelease{m, releaseCurrent, other.Version}
}

// checkReleases judges the other members of a cluster whose level is below that of the previous release.
func checkReleases(members []memberRelease) error {
	var previous, lagging *memberRelease
	for _, m := range members {
		switch {
		case m.kind == releaseTooOld: // the two could not connect, so each might serve the sessions of the other
			return fmt.Errorf("this node cannot start, because member %s runs version %s, which is too old for a rolling upgrade: "+
				"first upgrade each node to release %s, or stop all nodes and upgrade them together", m.Name, m.version, peer.PreviousRelease)
		case m.kind == releasePrevious:
			previous = &m
		case m.kind == releaseUnknown && m.Level < state.LevelOfPreviousRelease:
			lagging = &m
		}
	}
	// This release works with the previous one only at the level of that one. The level rises by itself unless a member keeps it down.
	if previous == nil || lagging == nil {
		return nil
	}
	return fmt.Errorf("this node cannot start beside member %s, which runs version %s, because member %s has not finished its upgrade to that "+
		"release: start or remove that member and run \"mqadmin cluster finalize\" with release %s, or stop all nodes and upgrade them together",
		previous.Name, previous.version, lagging.Name, peer.PreviousRelease)
}

// newConverter returns the function that converts the message store of a node, or a checkpoint of its replica, to the present format.
func (u *upgrader) newConverter(metadata *meta.Store) func(*msgstore.Store, message.NodeID) error {
	return func(store *msgstore.Store, node message.NodeID) error {
		cfg := upgrade.Config{
			Store: store, Node: node, Metadata: metadata.View(), Policy: u.live.Config().Enum("shared_subscription_policy"),
			Logger: u.log.With("part", "msgstore"),
		}
		if node == u.id.node {
			cfg.Losses = u.losses
			cfg.OnProgress = func() { u.waiting("still converting the message store") } // extends the startup timeout
		}
		return upgrade.Convert(cfg)
	}
}

// openOldStates opens the metadata before the queues, because the conversion of the message store needs it.
func (b *Broker) openOldStates() error {
	if err := b.openMetadata(); err != nil {
		return err
	}
	b.waiting("converting the message store to the format of this version")
	if err := b.upgrader.newConverter(b.meta)(b.store, b.id.node); err != nil {
		return err
	}
	return b.openQueues()
}
