package upgradecheck

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
	"github.com/mqadmin/mqadmin/internal/config"
)

// This file has the changes that depend on the releases and the settings of the nodes.

// findNodes returns a search for the data nodes that meet a condition.
func findNodes(isAffected func(node) bool) func(*Cluster) impact {
	return func(c *Cluster) (found impact) {
		for _, n := range c.listDataNodes() {
			if isAffected(n) {
				found.affected = append(found.affected, n.name)
			}
		}
		return found
	}
}

// findDefaults returns a search for the data nodes on which a setting has its former default. Its steps set that value.
func findDefaults(value string, keys ...string) func(*Cluster) impact {
	return func(c *Cluster) impact {
		found := findNodes(func(n node) bool {
			return slices.ContainsFunc(keys, func(key string) bool { return n.hasDefault(key, value) })
		})(c)
		for _, key := range keys {
			if slices.ContainsFunc(c.listDataNodes(), func(n node) bool { return n.hasDefault(key, value) }) {
				found.addSetting(c, key, value)
			}
		}
		return found
	}
}

// addSetting adds the step that sets a value. Only a value for the whole cluster outlasts the restarts of the upgrade.
func (i *impact) addSetting(c *Cluster, key, value string) {
	i.steps = append(i.steps, remedy.ChangeSettings.With(key, value, "--all", ""))
	if slices.ContainsFunc(c.nodes, func(n node) bool { return n.isSet(key) }) {
		i.caution = "This also replaces the values that other nodes have in their files."
	}
}

func findNodesWithoutWitness(c *Cluster) impact {
	members := c.view.GetMembers()
	servesAlone := func(n node) bool {
		return n.isOn("allow_register_during_netsplit") || n.isOn("allow_publish_during_netsplit")
	}
	if len(members) < 2 || slices.ContainsFunc(members, (*pb.Member).GetWitness) || !slices.ContainsFunc(c.nodes, servesAlone) {
		return impact{}
	}
	return findDefaults("10m", "message_store.reassign_after")(c)
}

// findUnreservedDisks skips a node with a queue limit of auto, which reserves space already.
func findUnreservedDisks(c *Cluster) impact {
	found := findNodes(func(n node) bool {
		return n.hasDefault(config.ReservedSpace, "0") && n.readValue("max_online_messages") != config.Auto && n.readValue("max_offline_messages") != config.Auto
	})(c)
	found.addSetting(c, config.ReservedSpace, "0")
	return found
}

func findRetainedLimits(c *Cluster) impact {
	return findNodes(func(n node) bool { return n.readValue("max_retained_message_size") != "0" })(c)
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

// findRefusedValues lets this release's parser judge the values. It skips those that were set at run time, which the broker converts.
func findRefusedValues(c *Cluster) (found impact) {
	for _, n := range c.nodes {
		for _, key := range []string{"default_message_expiry", "default_retained_expiry", "max_session_expiry", "origin_properties", "online_only_topics"} {
			s := n.findSetting(key)
			isStored := s.GetOrigin() == pb.SettingOrigin_SETTING_ORIGIN_SET || s.GetOrigin() == pb.SettingOrigin_SETTING_ORIGIN_SET_ALL
			if s != nil && !isStored && isRefused(key, s.GetValue()) {
				found.affected = append(found.affected, fmt.Sprintf("%s = %s on %s (%s)", key, s.GetValue(), n.name, s.GetPlace()))
			}
		}
	}
	return found
}

func isRefused(key, value string) bool {
	defaults, err := config.Default(config.Options{})
	if err == nil {
		_, err = defaults.With(key, value, false)
	}
	return errors.Is(err, config.ErrValue)
}

// listBridgeSettings returns the settings of a node's bridges whose keys have a number of parts. The address of a bridge, as in
// vmq_bridge.tcp.NAME, has three.
func (n node) listBridgeSettings(parts int) (settings []*pb.Setting) {
	for _, s := range n.settings {
		if n.isOn("plugins.vmq_bridge") && strings.HasPrefix(s.GetKey(), "vmq_bridge.") && strings.Count(s.GetKey(), ".") == parts-1 {
			settings = append(settings, s)
		}
	}
	return settings
}

// findBridgeSettings names each setting once, although several nodes may have it.
func findBridgeSettings(c *Cluster, parts int, isAffected func(node, *pb.Setting) bool) (found impact) {
	for _, n := range c.listDataNodes() {
		for _, s := range n.listBridgeSettings(parts) {
			if isAffected(n, s) && !slices.Contains(found.affected, s.GetKey()) {
				found.affected = append(found.affected, s.GetKey())
			}
		}
	}
	return found
}

// findBridges returns a search for the bridges that meet a condition, which gets the key of the bridge's address.
func findBridges(isAffected func(n node, key string) bool) func(*Cluster) impact {
	return func(c *Cluster) impact {
		return findBridgeSettings(c, 3, func(n node, s *pb.Setting) bool { return isAffected(n, s.GetKey()) })
	}
}

func findBridgeRulesWithoutQoS(c *Cluster) impact {
	return findBridgeSettings(c, 5, func(_ node, s *pb.Setting) bool {
		return strings.Split(s.GetKey(), ".")[3] == "topic" && !ruleWithQoS.MatchString(s.GetValue())
	})
}

// ruleWithQoS matches PATTERN [out|in|both] QOS.
var ruleWithQoS = regexp.MustCompile(`^\s*\S+(\s+(out|in|both))?\s+[012](\s|$)`)
