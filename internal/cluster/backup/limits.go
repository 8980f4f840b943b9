package backup

import (
	"fmt"
	"slices"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/feature"
	"github.com/mqadmin/mqadmin/internal/cluster/account"
	"github.com/mqadmin/mqadmin/internal/cluster/backup/backupfile"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

// hasAccessLimits reports whether the cluster has limits on access or declared groups, which nodes below state.LevelSeals would ignore.
func hasAccessLimits(v *state.View) bool {
	_, isSet := v.Settings()[config.ReserveSessions]
	return isSet || v.Accounts().HasDenyRules() || v.Accounts().HasIDPatterns() || len(v.Declarations()) > 0
}

// hasRetries reports whether a group has settings that nodes below state.LevelRetries would ignore.
func hasRetries(v *state.View) bool {
	return slices.ContainsFunc(v.Declarations(), func(d *groupinfo.Declaration) bool {
		return state.FeatureOfGroup(state.DeclarationToPB(d)) != feature.DeclaredGroups
	})
}

// hasFineLimits reports whether the cluster has limits on access that nodes below state.LevelFineLimits would ignore.
func hasFineLimits(v *state.View) bool {
	_, isSet := v.Settings()[config.ClientIDPattern]
	return isSet || v.Accounts().HasOneWayDenyRules()
}

// hasSinks reports whether a group has a sink, which nodes below state.LevelSinks would omit.
func hasSinks(v *state.View) bool {
	return slices.ContainsFunc(v.Declarations(), (*groupinfo.Declaration).IsSink)
}

// needsV06 reports whether the cluster has quotas, or options of groups, that nodes below state.LevelV06 would ignore.
func needsV06(v *state.View) bool {
	for r := range account.NumResources {
		if _, isSet := v.Settings()[r.Setting()]; isSet {
			return true
		}
	}
	return v.Accounts().HasQuotas() || hasGroupOfLevel(v, state.LevelV06)
}

// needsV08 reports whether the cluster has API keys, settings or groups that nodes below state.LevelV08 do not know.
func needsV08(v *state.View) bool {
	for key := range v.Settings() {
		if state.LevelOfFeature(state.FeatureOfSetting(key)) >= state.LevelV08 {
			return true
		}
	}
	return slices.ContainsFunc(v.Keys(), state.IsWorkerKey) || hasGroupOfLevel(v, state.LevelV08)
}

// hasGroupOfLevel reports whether a declared group needs a level, or a higher one.
func hasGroupOfLevel(v *state.View, level uint32) bool {
	return slices.ContainsFunc(v.Declarations(), func(d *groupinfo.Declaration) bool {
		return state.LevelOfFeature(state.FeatureOfGroup(state.DeclarationToPB(d))) >= level
	})
}

// checkAccessLimits refuses a file whose limits or settings a node of the target would ignore.
func checkAccessLimits(target *state.View, file *pb.BackupContents) error {
	var err error
	switch format := file.GetFormat(); {
	case format >= backupfile.FormatV08:
		err = target.Require(feature.BackupsV08)
	case format >= backupfile.FormatV06:
		err = target.Require(feature.BackupsV06)
	case format >= backupfile.FormatWithSinks:
		err = target.Require(feature.Sinks)
	case format >= backupfile.FormatWithFineLimits:
		err = target.Require(feature.FineLimits)
	case format >= backupfile.FormatWithRetries:
		err = target.Require(feature.Retries)
	}
	if err != nil {
		return fmt.Errorf("the backup has a newer format: %w", err)
	}
	return nil
}
