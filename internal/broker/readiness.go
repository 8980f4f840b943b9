package broker

import (
	"fmt"
	"slices"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/readiness"
	"github.com/mqadmin/mqadmin/internal/base/budget"
	"github.com/mqadmin/mqadmin/internal/cluster"
	"github.com/mqadmin/mqadmin/internal/cluster/membership"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/reach"
	"github.com/mqadmin/mqadmin/internal/cluster/replica"
	"github.com/mqadmin/mqadmin/internal/cluster/router"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/engine/listener"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// nodeHealth reports whether this node serves clients, and why not. It only reads the other parts.
type nodeHealth struct {
	cfg         *config.Config
	disk        *watchedDisk
	budget      *budget.Budget
	users       *clusterUsers
	name        string
	store       *msgstore.Store
	meta        *meta.Store
	router      *router.Router
	cluster     *cluster.Cluster
	members     *membership.Membership
	replica     *replica.Primary
	listeners   *listener.Manager
	runState    *runState
	settings    *liveSettings
	reach       *reach.Monitor
	cordon      *cordon
	listenerSet *ListenerSet
	level       levelWait
}

// checks returns every reason why this node may not be ready. /health, cluster show, doctor and the metrics
// all read this table. A new entry also needs a row in docs/guides/troubleshooting.md#why-a-node-is-not-ready.
func (h *nodeHealth) checks() readiness.Checks {
	return slices.Concat(h.clientChecks(), h.metadataChecks(), h.storeChecks())
}

func (h *nodeHealth) clientChecks() readiness.Checks {
	memoryHelp := "Disconnect stalled clients, or raise memory_budget and restart this node."
	if h.cfg.IsWitness() {
		memoryHelp = "Raise memory_budget and restart this witness."
	}
	return readiness.Checks{
		{
			Code: readiness.Seeking, Text: "Cluster is not found yet", Help: "Check that the other nodes are running and reachable.",
			Fails: func() bool { return h.members.Status.IsSeeking() && !h.members.NewDisk.RefusesClients() },
		},
		{
			Code: readiness.NewDisk, Text: h.describeNewDisk(), Help: "If the previous disk is only not mounted, stop the broker and mount it instead.",
			Fails: h.members.NewDisk.RefusesClients,
		},
		{
			Code: "starting", Text: "The node is still starting", Help: "Wait until it has opened its MQTT listeners.",
			Fails: func() bool {
				return !h.runState.isOpen.Load() && !h.members.Status.IsSeeking() && !h.meta.AwaitsLevel()
			},
		},
		{
			Code: "routes_loading", Text: "Routing tables are not loaded", Help: "Wait until the node has read the subscriptions.",
			Fails: func() bool { return !h.router.IsReady() },
		},
		{
			Code: readiness.Cordoned, Text: "The node is cordoned",
			Fails: func() bool { return h.members.Status.IsCordoned() && h.hasStoppedListener() },
		},
		{
			Code: readiness.ListenerStopped, Text: "A listener is not running", Help: "Restart or delete it.",
			Fails: func() bool { return h.hasStoppedListener() && !h.members.Status.IsCordoned() },
		},
		{
			Code: "memory_exhausted", Text: "The memory budget is used up", Help: memoryHelp,
			Fails: func() bool { return h.budget.Pressure() == budget.Exhausted },
		},
		{
			Code: "users_stale", Text: "Users and ACL rules may be out of date", Help: "Start the nodes that are down, or turn vmq_users.allow_stale on.",
			Fails: h.users.isRefusingAsStale,
		},
	}
}

func (h *nodeHealth) metadataChecks() readiness.Checks {
	return readiness.Checks{
		{
			Code: "no_quorum", Text: "No quorum", Help: "Start the nodes that are down, or check the network between the nodes.",
			Fails: func() bool {
				s := h.settings.load()
				return !(s.AllowRegister && s.AllowPublish) && !h.meta.Status().Quorum
			},
		},
		{
			Code: "cut_off", Text: "The node cannot reach another running node", Help: "Check the network between all nodes, in both directions.",
			Fails: h.reach.GivesWay,
		},
		{
			Code: readiness.MetadataBehind, Text: "Metadata is not up to date", Help: "Wait until the node has caught up with the other nodes.",
			Fails: func() bool {
				st := h.meta.Status()
				isSearching := !st.Quorum && st.NetsplitSince.IsZero() // for at most netsplit_grace
				isCatchingUp := !isSearching && !h.cluster.Failover.Phase().ServesOwnSessions() && !h.replica.AwaitsHolder()
				return st.Quorum && st.Provisional || h.meta.IsSlow() || isCatchingUp
			},
		},
		{Code: "upgrading", Describe: h.level.describe, Fails: h.meta.AwaitsLevel},
		{
			Code: "journal_full", Text: "The limit of changes without a quorum is reached",
			Help:  "Start the nodes that are down, or raise metadata.max_overlay_commands and restart this node.",
			Fails: h.meta.IsOverlayFull,
		},
		{
			Code: "restoring", Text: "The restore of a backup has not finished", Help: "If the restore was interrupted, repeat it or cancel it.",
			Fails: func() bool { return h.meta.UnfinishedRestore() != 0 },
		},
		{
			Code: "metadata_unwritable", Text: "Metadata log cannot be written", Help: "Free up space in data_dir, or check its disk for errors.",
			Fails: func() bool { return h.meta.LogError() != nil },
		},
		{
			Code: "stalled", Text: "A restart is needed", Help: "Restart the broker on that node.",
			Fails: func() bool { return h.stallError() != nil },
		},
	}
}

func (h *nodeHealth) storeChecks() readiness.Checks {
	return readiness.Checks{
		{
			Code: "disk_slow", Text: "The disk does not respond or is full", Help: "Check the disk. The node serves again when it can write.",
			Fails: h.disk.isSlow.Load,
		},
		{
			Code: "damaged", Text: "Damaged files are being repaired", Help: "Make sure that the node with the second copy is running, and check the disk.",
			Fails: func() bool { return h.runState.isDamaged.Load() || h.store.NeedsRepair() },
		},
		{
			Code: "store_unwritable", Text: "Message store cannot be written", Help: "Free up disk space, or check the disk for errors.",
			Fails: func() bool { return h.store.Err() != nil },
		},
		{
			Code: "copy_missing", Text: "Messages wait for the second copy", Help: "Check the node that holds the copy, and message_store.without_copy.",
			Fails: func() bool { return !h.replica.AcceptsMessages() && !h.replica.AwaitsHolder() },
		},
		{Code: "partner_missing", Describe: holderWait{h.replica}.describe, Fails: h.replica.AwaitsHolder},
	}
}

func (h *nodeHealth) describeNewDisk() string {
	return "The node has started without its data; if its disk is lost, run: " + membership.ReplaceCommand(h.name)
}

// explainUnavailable is session.Config.ExplainUnavailable. A node with a new disk has no users, so it would call every login wrong.
func (h *nodeHealth) explainUnavailable() string {
	if h.members.NewDisk.RefusesClients() {
		return h.describeNewDisk()
	}
	if h.meta.AwaitsLevel() {
		text, _ := h.level.describe()
		return text
	}
	if h.replica.AwaitsHolder() {
		text, _ := holderWait{h.replica}.describe()
		return text
	}
	return ""
}

func (h *nodeHealth) hasStoppedListener() bool {
	for _, l := range h.listeners.List() {
		if l.State != listener.Running {
			return true
		}
	}
	return false
}

func (h *nodeHealth) readiness() readinessReport {
	return readinessReport{health: h, checks: h.checks()}
}

// describeAutonomy returns the settings because of which this node would refuse clients as the only running one.
func (h *nodeHealth) describeAutonomy() *pb.Autonomy {
	s, out := h.settings.load(), &pb.Autonomy{}
	for setting, isObstacle := range map[string]bool{
		"allow_register_during_netsplit = off":    !s.AllowRegister,
		"allow_publish_during_netsplit = off":     !s.AllowPublish,
		"allow_subscribe_during_netsplit = off":   !s.AllowSubscribe,
		"allow_unsubscribe_during_netsplit = off": !s.AllowUnsubscribe,
		readiness.RefusesWithoutCopy:              h.settings.replicaSettings().Refuses && h.settings.replicaSettings().Copies != 1,
		"vmq_users.allow_stale = off":             s.AllowRegister && h.users.checksLogins() && !h.users.allowsStale(),
	} {
		if isObstacle {
			out.Obstacles = append(out.Obstacles, setting)
		}
	}
	slices.Sort(out.Obstacles)
	return out
}

// stallError implements Broker.StallError.
func (h *nodeHealth) stallError() error {
	if h.disk.isSlow.Load() { // a new process would wait for the disk too
		return nil
	}
	return h.meta.StallError()
}

func (h *nodeHealth) servingText() string {
	if h.cfg.IsWitness() {
		return fmt.Sprintf("broker serves: node %s is a witness, and accepts no clients", h.name)
	}
	text := fmt.Sprintf("broker serves: node %s, MQTT on %s", h.name, h.listenerSet.mqttAddresses())
	if h.meta.Stage().IsGivenUp() {
		return text + "; this node was removed from the cluster by a forced recovery and refuses clients until it joins again (see mqadmin cluster show)"
	}
	if h.members.Status.IsCordoned() {
		text += "; " + h.cordon.explain()
	}
	if h.replica.AwaitsHolder() {
		reason, help := holderWait{h.replica}.describe()
		return text + "; it accepts no clients yet. " + reason + ". " + help
	}
	if !h.meta.Status().Quorum {
		text += "; no quorum yet, so only the operations that the allow_..._during_netsplit settings permit are available"
	}
	return text
}
