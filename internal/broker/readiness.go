package broker

import (
	"slices"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/readiness"
	"github.com/mqadmin/mqadmin/internal/base/budget"
	"github.com/mqadmin/mqadmin/internal/broker/adapter"
	"github.com/mqadmin/mqadmin/internal/cluster/membership"
	"github.com/mqadmin/mqadmin/internal/engine/listener"
)

// readinessChecks returns every reason why this node may not be ready. /health, cluster show, doctor and the metrics
// all read this table. A new entry also needs a row in docs/guides/troubleshooting.md#why-a-node-is-not-ready.
func (b *Broker) readinessChecks() readiness.Checks {
	return slices.Concat(b.clientChecks(), b.metadataChecks(), b.storeChecks())
}

func (b *Broker) clientChecks() readiness.Checks {
	memoryHelp := "Disconnect stalled clients, or raise memory_budget and restart this node."
	if b.cfg.IsWitness() {
		memoryHelp = "Raise memory_budget and restart this witness."
	}
	return readiness.Checks{
		{
			Code: readiness.Seeking, Text: "Cluster is not found yet", Help: "Check that the other nodes are running and reachable.",
			Fails: func() bool { return b.members.Status.IsSeeking() && !b.members.NewDisk.RefusesClients() },
		},
		{
			Code: readiness.NewDisk, Text: b.describeNewDisk(), Help: "If the previous disk is only not mounted, stop the broker and mount it instead.",
			Fails: b.members.NewDisk.RefusesClients,
		},
		{
			Code: "starting", Text: "The node is still starting", Help: "Wait until it has opened its MQTT listeners.",
			Fails: func() bool {
				return !b.runState.isOpen.Load() && !b.members.Status.IsSeeking() && !b.meta.AwaitsLevel()
			},
		},
		{
			Code: "routes_loading", Text: "Routing tables are not loaded", Help: "Wait until the node has read the subscriptions.",
			Fails: func() bool { return !b.router.IsReady() },
		},
		{
			Code: readiness.Cordoned, Text: "The node is cordoned",
			Fails: func() bool { return b.members.Status.IsCordoned() && b.hasStoppedListener() },
		},
		{
			Code: readiness.ListenerStopped, Text: "A listener is not running", Help: "Restart or delete it.",
			Fails: func() bool { return b.hasStoppedListener() && !b.members.Status.IsCordoned() },
		},
		{
			Code: "memory_exhausted", Text: "The memory budget is used up", Help: memoryHelp,
			Fails: func() bool { return b.budget.Pressure() == budget.Exhausted },
		},
		{
			Code: "users_stale", Text: "Users and ACL rules may be out of date", Help: "Start the nodes that are down, or turn vmq_users.allow_stale on.",
			Fails: b.users.isRefusingAsStale,
		},
	}
}

func (b *Broker) metadataChecks() readiness.Checks {
	return readiness.Checks{
		{
			Code: "no_quorum", Text: "No quorum", Help: "Start the nodes that are down, or check the network between the nodes.",
			Fails: func() bool {
				s := b.settings.load()
				return !(s.AllowRegister && s.AllowPublish) && !b.meta.Status().Quorum
			},
		},
		{
			Code: "cut_off", Text: "The node cannot reach another running node", Help: "Check the network between all nodes, in both directions.",
			Fails: b.reach.GivesWay,
		},
		{
			Code: readiness.MetadataBehind, Text: "Metadata is not up to date", Help: "Wait until the node has caught up with the other nodes.",
			Fails: func() bool {
				st := b.meta.Status()
				isSearching := !st.Quorum && st.NetsplitSince.IsZero() // for at most netsplit_grace
				isCatchingUp := !isSearching && !b.cluster.Failover.Phase().ServesOwnSessions() && !b.replica.AwaitsHolder()
				return st.Quorum && st.Provisional || b.meta.IsSlow() || isCatchingUp
			},
		},
		{Code: "upgrading", Describe: levelWait{b}.describe, Fails: b.meta.AwaitsLevel},
		{
			Code: "journal_full", Text: "The limit of changes without a quorum is reached",
			Help:  "Start the nodes that are down, or raise metadata.max_overlay_commands and restart this node.",
			Fails: b.meta.IsJournalFull,
		},
		{
			Code: "restoring", Text: "The restore of a backup has not finished", Help: "If the restore was interrupted, repeat it or cancel it.",
			Fails: func() bool { return b.meta.UnfinishedRestore() != 0 },
		},
		{
			Code: "metadata_unwritable", Text: "Metadata log cannot be written", Help: "Free up space in data_dir, or check its disk for errors.",
			Fails: func() bool { return b.meta.LogError() != nil },
		},
		{
			Code: "stalled", Text: "A restart is needed", Help: "Restart the broker on that node.",
			Fails: func() bool { return b.StallError() != nil },
		},
	}
}

func (b *Broker) storeChecks() readiness.Checks {
	return readiness.Checks{
		{
			Code: "disk_slow", Text: "The disk does not respond or is full", Help: "Check the disk. The node serves again when it can write.",
			Fails: b.disk.isSlow.Load,
		},
		{
			Code: "damaged", Text: "Damaged files are being repaired", Help: "Make sure that the node with the second copy is running, and check the disk.",
			Fails: func() bool { return b.runState.isDamaged.Load() || b.store.NeedsRepair() },
		},
		{
			Code: "store_unwritable", Text: "Message store cannot be written", Help: "Free up disk space, or check the disk for errors.",
			Fails: func() bool { return b.store.Err() != nil },
		},
		{
			Code: "copy_missing", Text: "Messages wait for the second copy", Help: "Check the node that holds the copy, and message_store.without_copy.",
			Fails: func() bool { return !b.replica.AcceptsMessages() && !b.replica.AwaitsHolder() },
		},
		{Code: "partner_missing", Describe: holderWait{b}.describe, Fails: b.replica.AwaitsHolder},
	}
}

func (b *Broker) describeNewDisk() string {
	return "The node has started without its data; if its disk is lost, run: " + membership.ReplaceCommand(b.name)
}

// explainUnavailable is session.Config.ExplainUnavailable. A node with a new disk has no users, so it would call every login wrong.
func (b *Broker) explainUnavailable() string {
	if b.members.NewDisk.RefusesClients() {
		return b.describeNewDisk()
	}
	if b.meta.AwaitsLevel() {
		text, _ := levelWait{b}.describe()
		return text
	}
	if b.replica.AwaitsHolder() {
		text, _ := holderWait{b}.describe()
		return text
	}
	return ""
}

func (b *Broker) hasStoppedListener() bool {
	for _, l := range b.listeners.List() {
		if l.State != listener.Running {
			return true
		}
	}
	return false
}

func (b *Broker) readiness() adapter.Readiness {
	return adapter.Readiness{Checks: b.readinessChecks(), Members: b.members, Manager: b.listeners}
}

// describeAutonomy returns the settings because of which this node would refuse clients as the only running one.
func (b *Broker) describeAutonomy() *pb.Autonomy {
	s, out := b.settings.load(), &pb.Autonomy{}
	for setting, isObstacle := range map[string]bool{
		"allow_register_during_netsplit = off":    !s.AllowRegister,
		"allow_publish_during_netsplit = off":     !s.AllowPublish,
		"allow_subscribe_during_netsplit = off":   !s.AllowSubscribe,
		"allow_unsubscribe_during_netsplit = off": !s.AllowUnsubscribe,
		readiness.RefusesWithoutCopy:              b.settings.replicaSettings().Refuses && b.settings.replicaSettings().Copies != 1,
		"vmq_users.allow_stale = off":             s.AllowRegister && b.users.checksLogins() && !b.users.allowsStale(),
	} {
		if isObstacle {
			out.Obstacles = append(out.Obstacles, setting)
		}
	}
	slices.Sort(out.Obstacles)
	return out
}
