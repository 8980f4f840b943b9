package upgradecheck

import (
	"slices"
	"strings"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
	"github.com/mqadmin/mqadmin/internal/base/plural"
)

// This file has the changes that depend on the groups, sinks and users of a cluster.

// findGroups returns the groups of workers that meet a condition. Histories and the groups of sinks have no workers.
func findGroups(c *Cluster, isAffected func(*pb.Group) bool) (found impact, groups []*pb.Group) {
	for _, g := range c.groups {
		if g.GetSinkType() == "" && g.GetSettings().GetHistory() == nil && isAffected(g) {
			found.affected, groups = append(found.affected, g.GetName()+" ("+g.GetTopic()+")"), append(groups, g)
		}
	}
	return found, groups
}

func findQoS0Workers(c *Cluster) impact {
	found, groups := findGroups(c, func(g *pb.Group) bool {
		s := g.GetSettings()
		return g.GetQos0MemberCount() > 0 && s.GetUnconfirmed() == "dead" && s.GetOverflow() == "refuse" && s.GetDeadOverflow() == "stop"
	})
	for i, g := range groups {
		var workers []string
		for _, m := range g.GetQos0Members() {
			workers = append(workers, m.GetClientId())
		}
		found.affected[i] = g.GetName() + " (" + g.GetTopic() + "; " + plural.Noun(len(workers), "worker") + " " + strings.Join(workers, ", ") + ")"
		found.steps = append(found.steps,
			remedy.SetGroup.With("name", g.GetName(), "topic", g.GetTopic(), "mountpoint", g.GetMountpoint(), "unconfirmed", "complete"))
	}
	return found
}

func findUndeclaredGroups(c *Cluster) impact {
	found, _ := findGroups(c, func(g *pb.Group) bool { return !g.GetDeclared() })
	return found
}

func findGroupsThatDropUnconfirmed(c *Cluster) impact {
	found, _ := findGroups(c, func(g *pb.Group) bool {
		return g.GetSettings().GetUnconfirmed() == "dead" && g.GetSettings().GetUnconfirmedOverflow() == "drop_old"
	})
	return found
}

// findSinks returns a search for the sinks that meet a condition.
func findSinks(isAffected func(*pb.Sink) bool) func(*Cluster) impact {
	return func(c *Cluster) (found impact) {
		for _, s := range c.sinks {
			if isAffected(s) {
				found.affected = append(found.affected, s.GetName())
			}
		}
		return found
	}
}

func prefersLocal(s *pb.Sink) bool { return s.GetGroup().GetSettings().GetPolicy() == "prefer_local" }

func isKafka(s *pb.Sink) bool { return s.GetSettings().GetType() == "kafka" }

func hasStatement(s *pb.Sink) bool { return s.GetSettings().GetSql() != "" }

func findKafkaBatches(c *Cluster) (found impact) {
	for _, s := range c.sinks {
		if isKafka(s) && s.GetGroup().GetSettings().GetPolicy() == "by_topic" && s.GetSettings().GetBatch() != 1 {
			found.affected = append(found.affected, s.GetName())
			found.steps = append(found.steps, remedy.SetSink.With("name", s.GetName(), "topic", s.GetTopic(), "mountpoint", s.GetMountpoint(), "batch", "1"))
		}
	}
	return found
}

// shippedFile is the configuration file of the image and the packages, whose new version closes their ACL file to stored users.
const shippedFile = "/etc/mqadmin/broker.conf"

// isOpenWithoutFile reports whether a node allows all topics because it has no configuration file.
func (n node) isOpenWithoutFile() bool { return n.anonymousAccess.GetPlugin() == "local_only" }

// isOpenByShippedFile reports whether a node reads shippedFile, and has an ACL file that allows all topics to all clients.
func (n node) isOpenByShippedFile() bool {
	isShipped := func(s *pb.Setting) bool { return strings.HasPrefix(s.GetPlace(), shippedFile+":") }
	return n.anonymousAccess.GetAllowed() && n.anonymousAccess.GetPlugin() == "vmq_acl" && slices.ContainsFunc(n.settings, isShipped)
}

// findUsersOfOpenNodes names the users without rules first. Only on a node without a file is it certain that they lose all topics,
// because the cluster cannot tell whether shippedFile was edited.
func findUsersOfOpenNodes(c *Cluster) (found impact) {
	nodes := slices.DeleteFunc(c.listDataNodes(), func(n node) bool { return !n.isOn("plugins.vmq_users") })
	isCertain := slices.ContainsFunc(nodes, node.isOpenWithoutFile)
	if !isCertain && !slices.ContainsFunc(nodes, node.isOpenByShippedFile) {
		return found
	}
	var withRules []string
	for _, u := range c.users {
		if u.GetRules() > 0 || c.hasCommonRules {
			withRules = append(withRules, u.GetName())
			continue
		}
		found.affected = append(found.affected, u.GetName()+" (no rules)")
		if len(found.steps) <= maxListed {
			found.steps = append(found.steps, remedy.Kind("acl add").With("user", u.GetName(), "topic", "#", "access", "readwrite"))
		}
	}
	if isCertain && len(found.affected) > 0 {
		found.level = Required
	}
	found.affected = append(found.affected, withRules...)
	return found
}

func findUsersOfAnonymousNodes(c *Cluster) (found impact) {
	admitsAnonymous := func(s *pb.Setting) bool { // also for one listener
		return strings.Contains(s.GetKey(), "allow_anonymous") && s.GetValue() == "on"
	}
	isAffected := func(n node) bool {
		return n.isOn("plugins.vmq_users") && slices.ContainsFunc(n.settings, admitsAnonymous)
	}
	if slices.ContainsFunc(c.listDataNodes(), isAffected) {
		for _, u := range c.users {
			found.affected = append(found.affected, u.GetName())
		}
	}
	return found
}
