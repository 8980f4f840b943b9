package state

import (
	"fmt"

	"github.com/mqadmin/mqadmin/internal/base/feature"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
)

// During an upgrade a cluster has members of different versions, and a command that one of them
// cannot apply would end that member. So each command has a level. A new kind of command, or a new
// field that changes the effect of a command, belongs to a new level. Nobody proposes such a command
// until the cluster has that level, and from then on no older node can join or start. The level therefore
// rises beyond LevelOfPreviousRelease only when an operator finalizes the upgrade.
const (
	// LevelFirst is the level of the first release; its clusters begin with it.
	LevelFirst uint32 = iota + 7
	// levelUser: a durable session records the user who was authorised for its subscriptions.
	levelUser
	// LevelGenerations: a cluster can be recovered without a majority.
	LevelGenerations
	// levelBans: clients can be banned by id, user or address.
	levelBans
	// LevelWills: a registration has the will of its connection, and frames between nodes name the durable
	// sessions that they are for.
	LevelWills
	// LevelAccounts: the metadata has MQTT users and ACL rules, and API keys have names.
	LevelAccounts
	// levelResets: a session records whether its client has received a CONNACK that reset its messages in flight.
	levelResets
	// LevelRestores: the cluster can refuse clients while a backup is restored.
	LevelRestores
	// LevelReplicas: the message store of a node can have a replica on another node.
	LevelReplicas
	// LevelSeals: a stopping node seals its replica, and a returning node asks before it serves.
	LevelSeals
	// LevelRetries: a group can retry its jobs later, and nodes tell each other which topics of a group they hold.
	LevelRetries
	// LevelFineLimits: a rule can deny only reading or only writing, and one client id pattern can apply to all users.
	LevelFineLimits
	// LevelSinks: a declared group can have a sink.
	LevelSinks
	// LevelV06 has every command and stored format that release 0.6 adds. From that release on, each has one level.
	LevelV06
	// LevelV07 has every command and stored format that release 0.7 adds.
	LevelV07
	// LevelV08 has every command and stored format that release 0.8 adds.
	LevelV08
	// Level is the highest level that this version knows.
	Level = LevelV08
	// LevelOfPreviousRelease is the lowest level that a running member can have, because the handshake refuses older nodes.
	// The lower levels remain for stored logs and snapshots, which have to be applied as their release did.
	LevelOfPreviousRelease = LevelV07
)

// LevelOf returns the level that a command belongs to.
func LevelOf(c *metapb.Command) uint32 {
	switch c.GetOp().(type) {
	case *metapb.Command_BeginGeneration:
		return LevelGenerations
	case *metapb.Command_PutBan, *metapb.Command_DropBan:
		return levelBans
	case *metapb.Command_DropWill:
		return LevelWills
	case *metapb.Command_Provision:
		return LevelOfFeature(FeatureOfProvision(c.GetProvision()))
	case *metapb.Command_ChangeSettings:
		return LevelOfFeature(featureOfSettings(c.GetChangeSettings()))
	case *metapb.Command_PutGroup:
		return LevelOfFeature(findNewest(FeatureOfGroup(c.GetPutGroup().GetGroup()), FeatureOfGroup(c.GetPutGroup().GetFormer())))
	case *metapb.Command_PutKey:
		if IsWorkerKey(c.GetPutKey().GetKey()) {
			return LevelOfFeature(feature.WorkerKeys)
		}
		if c.GetPutKey().GetKey().GetName() != "" {
			return LevelAccounts
		}
	case *metapb.Command_ReserveStop:
		return LevelV06
	case *metapb.Command_SetRestore:
		return LevelRestores
	case *metapb.Command_PutReplica, *metapb.Command_DropReplica, *metapb.Command_CopySource:
		if c.GetDropReplica().GetEmptyHolder() != 0 {
			return LevelSeals
		}
		if c.GetPutReplica().GetReplica().GetNextHolder() != 0 {
			return LevelOfFeature(feature.MovingCopies)
		}
		return LevelReplicas
	case *metapb.Command_FenceReplica, *metapb.Command_AddSource:
		return LevelSeals
	case *metapb.Command_SetHalf:
		if c.GetSetHalf().GetConfirmed() {
			return levelResets
		}
	case *metapb.Command_NoteUser:
		return levelUser
	}
	return LevelFirst
}

// featureOfSettings returns the newest feature in a change of settings. An older node would store a limit on access without applying it.
func featureOfSettings(c *metapb.ChangeSettings) feature.Feature {
	f := feature.Settings
	for _, s := range c.GetSet() {
		f = findNewest(f, FeatureOfSetting(s.GetKey()))
	}
	return f
}

// FeatureOfSetting returns the feature that a cluster needs to store a setting.
func FeatureOfSetting(key string) feature.Feature {
	switch key {
	case "client_id_pattern":
		return feature.FineLimits
	case "user_quota.max_connections", "user_quota.max_sessions", "user_quota.max_message_rate":
		return feature.Quotas
	case "reserve_sessions":
		return feature.AccessLimits
	case "allow_wide_subscriptions":
		return feature.WideFilters
	case "origin_properties":
		return feature.OriginProperties
	}
	return feature.Settings
}

// raiseLevel raises the level of the cluster if all members know the new one.
func (s *State) raiseLevel(level uint32) Result {
	for _, m := range s.members.Values() {
		if m.Level < level {
			return Result{Err: fmt.Errorf("%s: %w", m.Name, ErrOldMember)}
		}
	}
	s.level = max(s.level, level)
	s.emit(LevelChanged{Level: s.level})
	return Result{}
}
