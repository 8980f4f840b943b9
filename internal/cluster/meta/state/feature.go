package state

import (
	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/feature"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
)

// LevelOfFeature returns the level from which a cluster has a feature.
func LevelOfFeature(f feature.Feature) uint32 {
	switch f { // without a default, so that the linter reports a missing feature
	case feature.Settings:
		return LevelFirst
	case feature.Accounts:
		return LevelAccounts
	case feature.AccessLimits, feature.DeclaredGroups:
		return LevelSeals
	case feature.Retries:
		return LevelRetries
	case feature.FineLimits:
		return LevelFineLimits
	case feature.Witnesses, feature.ResumedCopies, feature.MessageOrigins, feature.UnwantedJobs, feature.DeferredGroups:
		return LevelV06
	case feature.Sinks:
		return LevelSinks
	case feature.Quotas, feature.StopReservations, feature.ConditionalImports, feature.RetiredGroups, feature.MovingClaims:
		return LevelV06
	}
	return Level
}

// Supports reports whether all members support a feature. It is for callers that can do without it.
func (v *View) Supports(f feature.Feature) bool { return v.level >= LevelOfFeature(f) }

// Require returns the refusal for an operator, unless all members support a feature.
func (v *View) Require(f feature.Feature) error {
	if v.Supports(f) {
		return nil
	}
	return apierror.New(pb.ErrorReason_ERROR_REASON_VERSION_MISMATCH,
		"a node of the cluster runs an older version that does not support "+string(f)+"; upgrade all nodes first")
}

// findNewest returns the feature with the higher level.
func findNewest(a, b feature.Feature) feature.Feature {
	if LevelOfFeature(b) > LevelOfFeature(a) {
		return b
	}
	return a
}
