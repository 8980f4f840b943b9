package state

import (
	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/feature"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
)

const finalizeAdvice = "when all nodes are upgraded, run: mqadmin cluster finalize"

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
	case feature.Witnesses, feature.ResumedCopies, feature.MessageOrigins, feature.UnwantedJobs, feature.DeferredGroups, feature.BackupsV06:
		return LevelV06
	case feature.Sinks:
		return LevelSinks
	case feature.Quotas, feature.StopReservations, feature.ConditionalImports, feature.RetiredGroups:
		return LevelV06
	case feature.UnconfirmedOverflow, feature.CarriedCounts:
		return LevelV07
	case feature.SplitPayloads, feature.WideFilters, feature.WorkerKeys, feature.KafkaSinks, feature.Histories, feature.OriginProperties,
		feature.BackupsV08:
		return LevelV08
	case feature.MovingCopies, feature.PartialGrants, feature.CompressedNotes:
		return LevelV08
	}
	return Level
}

// Supports reports whether the cluster's level includes a feature. It is for callers that can do without it.
func (v *View) Supports(f feature.Feature) bool { return v.level >= LevelOfFeature(f) }

// Require returns the refusal for an operator, unless the cluster's level includes a feature.
func (v *View) Require(f feature.Feature) error {
	if v.Supports(f) {
		return nil
	}
	remedy := finalizeAdvice
	if LevelOfFeature(f) <= LevelOfPreviousRelease { // the level rises that far by itself
		remedy = "upgrade and start all nodes first"
	}
	return apierror.New(pb.ErrorReason_ERROR_REASON_VERSION_MISMATCH,
		"the cluster keeps the formats of an older release, so it cannot use "+string(f)+"; "+remedy)
}

// findNewest returns the feature with the higher level.
func findNewest(a, b feature.Feature) feature.Feature {
	if LevelOfFeature(b) > LevelOfFeature(a) {
		return b
	}
	return a
}
