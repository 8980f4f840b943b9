package backup

import (
	"slices"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/feature"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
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

// checkAccessLimits refuses a file whose limits or settings a node of the target would ignore.
func checkAccessLimits(target *state.View, file *pb.BackupContents) error {
	if file.GetFormat() >= backupfile.FormatWithSinks && target.Level() < state.LevelSinks {
		return apierror.New(pb.ErrorReason_ERROR_REASON_VERSION_MISMATCH,
			"the backup has sinks, which a node of this cluster does not support; upgrade all nodes first")
	}
	if file.GetFormat() >= backupfile.FormatWithFineLimits && target.Level() < state.LevelFineLimits {
		return apierror.New(pb.ErrorReason_ERROR_REASON_VERSION_MISMATCH,
			"the backup has client_id_pattern, or rules with deny-read or deny-write, which a node of this cluster would ignore; upgrade all nodes first")
	}
	if file.GetFormat() >= backupfile.FormatWithRetries && target.Level() < state.LevelRetries {
		return apierror.New(pb.ErrorReason_ERROR_REASON_VERSION_MISMATCH,
			"the backup has delayed messages, or groups with retry_delay, max_retry_delay, on_reject=retry or unconfirmed=dead, "+
				"which a node of this cluster would ignore; upgrade all nodes first")
	}
	return nil
}
