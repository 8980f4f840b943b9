package backup

import (
	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/backup/backupfile"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/config"
)

// hasAccessLimits reports whether the cluster has limits on access or declared groups, which nodes below state.LevelSeals would ignore.
func hasAccessLimits(v *state.View) bool {
	_, isSet := v.Settings()[config.ReserveSessions]
	return isSet || v.Accounts().HasDenyRules() || v.Accounts().HasIDPatterns() || len(v.Declarations()) > 0
}

// checkAccessLimits refuses a file whose limits a node of the target would ignore.
func checkAccessLimits(target *state.View, file *pb.BackupContents) error {
	if file.GetFormat() < backupfile.FormatWithLimits || target.Level() >= state.LevelSeals {
		return nil
	}
	return apierror.New(pb.ErrorReason_ERROR_REASON_VERSION_MISMATCH,
		"the backup has declared groups, dead letters, deny rules, client id patterns or reserve_sessions, "+
			"which a node of this cluster would ignore; upgrade all nodes first")
}
