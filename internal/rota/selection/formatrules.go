package selection

import "github.com/rota-dns/rota/internal/rota/feature"

// rules says which rules of the selection apply in a format of events. A cluster follows a new rule only when all its
// nodes know the rule. The package feature describes each rule.
type rules struct {
	fallbackForBothFamilies bool
	lostSites               bool
	answerBeforeFailures    bool
	replacedEndpointsServe  bool
	growingDelay            bool
	slowStartAfterFailover  bool
	shortWarmUp             bool
	manualFailback          bool
	sitesLostByErrors       bool
	drainedAgainstPanic     bool
	holdForBothFamilies     bool
	leastLoaded             bool
	earlierLossesStay       bool
	namesFailAsOne          bool
	sameHostsInFamilies     bool
	lastingHolds            bool
	objectWeights           bool
	keptHolds               bool
}

func rulesOf(format int) rules {
	return rules{
		fallbackForBothFamilies: feature.FallbackForBothFamilies.In(format),
		lostSites:               feature.LostSites.In(format),
		answerBeforeFailures:    feature.AnswerBeforeFailures.In(format),
		replacedEndpointsServe:  feature.ReplacedEndpointsServe.In(format),
		growingDelay:            feature.GrowingDelay.In(format),
		slowStartAfterFailover:  feature.SlowStartAfterFailover.In(format),
		shortWarmUp:             feature.ShortWarmUp.In(format),
		manualFailback:          feature.ManualFailback.In(format),
		sitesLostByErrors:       feature.SitesLostByErrors.In(format),
		drainedAgainstPanic:     feature.DrainedAgainstPanic.In(format),
		holdForBothFamilies:     feature.HoldForBothFamilies.In(format),
		leastLoaded:             feature.LeastLoaded.In(format),
		earlierLossesStay:       feature.EarlierLossesStay.In(format),
		namesFailAsOne:          feature.NamesFailAsOne.In(format),
		sameHostsInFamilies:     feature.SameHostsInFamilies.In(format),
		lastingHolds:            feature.LastingHolds.In(format),
		objectWeights:           feature.ObjectWeights.In(format),
		keptHolds:               feature.KeptHolds.In(format),
	}
}
