package upgradecheck

import (
	"fmt"
	"slices"
	"strconv"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
	"github.com/mqadmin/mqadmin/internal/config"
)

// The table describes the upgrade between these releases.
const (
	FromRelease = "0.9.0"
	ToRelease   = "0.10.0"
)

// listChanges returns the table, in the order of the changelog.
func listChanges() []change { return append(listChangedDefaults(), listUpgradeSteps()...) }

func listChangedDefaults() []change {
	return []change{
		{
			name: "silent_node", level: Changed, manual: "docs/reliability.md#when-a-node-is-silent",
			find: findNodesWithoutWitness(func(n node) bool { return !n.isSet("message_store.reassign_after") }),
			text: `The QoS 2 messages of a silent node wait until it returns, or for "mqadmin node release-held", as its jobs do.`,
			help: "Add a witness. Or set message_store.reassign_after, to accept repeats after that time.",
		},
		{
			name: "indirect_link", level: Possible, manual: remedy.TwoNodes, find: findNodesWithoutWitness(func(node) bool { return true }),
			text: "Behind a proxy or address translation, and on Windows, the jobs of a crashed node wait as those of a silent one do.",
			help: "Add a witness, or connect the nodes directly.",
		},
		{
			name: "clean_sessions", level: Possible, manual: remedy.CleanSessions,
			find: findNodes(func(n node) bool { return !n.isSet("max_online_bytes") || n.has("queue_overflow", "refuse") }),
			text: "A clean session that stays behind for 3 seconds is disconnected, and no longer holds its publishers up.",
			help: "Give a slow client that needs every message a durable session.",
		},
		{
			name: "undeclared_groups", level: Possible, manual: remedy.BacklogRoom,
			find: findGroups("shared_subscription_overflow", "drop", func(g *pb.Group) bool { return !g.GetDeclared() }),
			text: "Near a full disk, an undeclared group that has had only clean members drops its oldest jobs.",
			help: "Declare the group, or set shared_subscription_overflow = refuse.",
		},
		{
			name: "fixed_window", level: Possible, manual: "docs/guides/work-queues.md#the-window",
			find: findGroups("max_inflight_messages", strconv.Itoa(config.DefaultMaxInflight), func(g *pb.Group) bool {
				return g.GetSettings().GetWindow() > config.DefaultMaxInflight && g.GetSinkType() == ""
			}),
			text: "An MQTT 3 worker gets the whole fixed window of its group, although max_inflight_messages is 20.",
			help: "If such a worker must not have more than 20 jobs at once, lower the group's window.",
		},
		{
			name: "job_keys", level: Possible, manual: "docs/guides/work-queues.md#keys-against-duplicates", find: findGroupsWithKeys,
			text: "Once the upgrade is finalized, a declared group or a sink deletes a job whose key it has seen on that topic within a day.",
			help: "If publishers use the user property job-key or the header Idempotency-Key for something else, rename it.",
		},
		{
			name: "anonymous_sessions", level: Possible, manual: "docs/guides/users.md#client-ids",
			find: findNodes(func(n node) bool { return n.has("allow_anonymous", "on") && n.has("reserve_sessions", "on") }),
			text: "A user name that nobody has checked no longer reserves a session.",
			help: "If you rely on that reservation, turn allow_anonymous off.",
		},
	}
}

func listUpgradeSteps() []change {
	return []change{
		{
			name: "other_release", level: Required, find: findOtherReleases, manual: remedy.OldRelease,
			text: "A rolling upgrade to " + ToRelease + " works only from " + FromRelease + ".",
			help: "These nodes were not checked. Upgrade an older node to " + FromRelease + " first. For a newer one, use the mqadmin of its next release.",
		},
		{
			name: "not_finalized", level: Required, find: findUnfinalized, manual: remedy.OldRelease,
			text: "The upgrade to " + FromRelease + " is not finalized, and a node of " + ToRelease + " serves no client until it is.",
			help: "Finalize it first. The cluster then cannot go back to an earlier release.",
		},
		{
			name: "json_log", level: Changed,
			find: findNodes(func(n node) bool {
				return n.has("log.console.file.format", "json") || n.has("log.console.console.format", "json") || n.has("log.error.file.format", "json")
			}),
			text: "All values in the JSON log are strings, and the keys of a nested object are joined with a dot.",
			help: "Convert the fields that your collector treats as numbers.",
		},
		{
			name: "sign_on", level: Changed, manual: remedy.SignOn, find: findNodes(func(n node) bool { return !n.has("oidc.issuer", "") }),
			text: "People must sign in to the console again, and an address whose email_verified is false grants no role.",
			help: "During the upgrade, a sign-in works only on nodes of the same release, so keep an API key at hand.",
		},
	}
}

// findNodes returns a search for the data nodes that meet a condition.
func findNodes(isAffected func(node) bool) func(*Cluster) impact {
	return func(c *Cluster) (found impact) {
		for _, n := range c.nodes {
			if isAffected(n) {
				found.affected = append(found.affected, n.name)
			}
		}
		return found
	}
}

// findNodesWithoutWitness is findNodes for the nodes that may serve without the others.
func findNodesWithoutWitness(isAffected func(node) bool) func(*Cluster) impact {
	return func(c *Cluster) impact {
		members := c.view.GetMembers()
		if len(members) < 2 || slices.ContainsFunc(members, (*pb.Member).GetWitness) {
			return impact{}
		}
		return findNodes(func(n node) bool {
			servesAlone := n.has("allow_register_during_netsplit", "on") || n.has("allow_publish_during_netsplit", "on")
			return servesAlone && isAffected(n)
		})(c)
	}
}

// findGroups returns a search for the groups that meet a condition. It finds none unless a setting has the value on some node.
func findGroups(key, value string, isAffected func(*pb.Group) bool) func(*Cluster) impact {
	return func(c *Cluster) impact {
		if !slices.ContainsFunc(c.nodes, func(n node) bool { return n.has(key, value) }) {
			return impact{}
		}
		return c.selectGroups(isAffected)
	}
}

func findGroupsWithKeys(c *Cluster) impact {
	return c.selectGroups(func(g *pb.Group) bool { return g.GetDeclared() && g.GetSettings().GetHistory() == nil })
}

func (c *Cluster) selectGroups(isAffected func(*pb.Group) bool) (found impact) {
	for _, g := range c.groups {
		if isAffected(g) {
			found.affected = append(found.affected, g.GetName()+" ("+g.GetTopic()+")")
		}
	}
	return found
}

func findOtherReleases(c *Cluster) (found impact) {
	for _, m := range c.view.GetMembers() {
		if release := readRelease(m); m.GetRunning() && release != FromRelease && release != ToRelease {
			found.affected = append(found.affected, fmt.Sprintf("%s (%s)", m.GetNode(), m.GetVersion()))
		}
	}
	return found
}

func findUnfinalized(c *Cluster) impact {
	if !c.IsFinalizePending(FromRelease) {
		return impact{}
	}
	return impact{affected: c.ListRunning(FromRelease), steps: []*pb.Step{remedy.Kind("cluster finalize").With()}}
}
