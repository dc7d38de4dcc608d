package status

import (
	"cmp"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// troubleRow says how a trouble counts when it becomes a problem of the kind node.
type troubleRow struct {
	level    Level
	scope    troubleScope
	patience time.Duration // as Kind.Patience
}

// unknownTrouble is the row for a kind that only another release knows. It warns too much rather than too little.
var unknownTrouble = troubleRow{LevelWarning, harmsAll, doubtPatience}

// troubleRows has every kind of trouble that is not in troublesShownAs.
var troubleRows = map[rota.TroubleKind]troubleRow{
	rota.TroubleTiedVotes:    {LevelWarning, harmsNone, doubtPatience},
	rota.TroubleMissingVotes: {LevelWarning, harmsAll, doubtPatience},
	rota.TroubleTwoClusters:  {LevelWarning, harmsAll, doubtPatience},
	rota.TroubleStillAlone:   {LevelWarning, harmsAll, 0}, // a note until it is overdue; see markAsWait
	rota.TroubleUnfitLeader:  {LevelWarning, harmsAll, doubtPatience},
	rota.TroubleOrderDropped: {LevelWarning, harmsAll, doubtPatience},
	rota.TroubleFrozen:       {LevelWarning, harmsAll, doubtPatience},

	rota.TroubleSilent: {LevelWarning, harmsNone, doubtPatience},
	rota.TroubleStale:  {LevelWarning, harmsNone, doubtPatience},

	rota.TroubleWasCutOff:         {LevelWarning, harmsNone, 0}, // only receivers hear of it, when it is over
	rota.TroubleProbesLate:        {LevelWarning, harmsAll, doubtPatience},
	rota.TroubleDuplicateReporter: {LevelWarning, harmsAll, doubtPatience},
	rota.TroubleHealthd:           {LevelWarning, harmsAll, doubtPatience},
	rota.TroubleSiteVantages:      {LevelNote, harmsNone, doubtPatience},
	rota.TroubleClock:             {LevelWarning, harmsAll, doubtPatience},
	rota.TroubleWallClock:         {LevelWarning, harmsAll, doubtPatience},

	rota.TroubleNotAdded:       {LevelWarning, harmsAll, doubtPatience},
	rota.TroubleJoinFailed:     {LevelWarning, harmsAll, doubtPatience},
	rota.TroubleAwaitsVote:     {LevelWarning, harmsAll, doubtPatience},
	rota.TroubleForeignCluster: {LevelWarning, harmsAll, doubtPatience},
	rota.TroubleDuplicateID:    {LevelWarning, harmsAll, doubtPatience},
	rota.TroubleMemberData:     {LevelWarning, harmsAll, doubtPatience},
	rota.TroubleMissingEvents:  {LevelWarning, harmsAll, doubtPatience},
	rota.TroubleOlderNode:      {LevelWarning, harmsAll, doubtPatience},
	rota.TroubleDowngrade:      {LevelWarning, harmsAll, doubtPatience},

	rota.TroubleEventLog:     {LevelWarning, harmsAll, doubtPatience},
	rota.TroubleStateFile:    {LevelWarning, harmsNone, doubtPatience},
	rota.TroubleIdentityFile: {LevelWarning, harmsAll, doubtPatience},
	rota.TroubleSnapshot:     {LevelWarning, harmsNone, doubtPatience}, // a disk that fills up becomes the trouble event_log
	rota.TroubleDamagedFile:  {LevelWarning, harmsAll, doubtPatience},
	rota.TroubleLogFile:      {LevelWarning, harmsNone, doubtPatience},

	rota.TroubleConfigRefused:        {LevelWarning, harmsAll, doubtPatience},
	rota.TroubleConfigIncludeMissing: {LevelWarning, harmsAll, doubtPatience},
	rota.TroubleConfigNeedsRestart:   {LevelWarning, harmsAll, doubtPatience},
	rota.TroubleConfigPartial:        {LevelWarning, harmsAll, doubtPatience},
	rota.TroubleConfigDiffers:        {LevelWarning, harmsAll, doubtPatience},
	rota.TroubleAddedMisfits:         {LevelWarning, harmsConcerned, doubtPatience},

	rota.TroubleNodeCertificate:     {LevelWarning, harmsAll, doubtPatience},
	rota.TroubleCertificateFiles:    {LevelWarning, harmsAll, doubtPatience},
	rota.TroubleCAFiles:             {LevelWarning, harmsNone, doubtPatience}, // only nodes and agents that want to join need them
	rota.TroubleCAReplaced:          {LevelWarning, harmsAll, doubtPatience},
	rota.TroubleCAChange:            {LevelWarning, harmsNone, doubtPatience},
	rota.TroubleCAChangeInterrupted: {LevelWarning, harmsNone, doubtPatience},
	rota.TroubleACMENoCertificate:   {LevelWarning, harmsNone, doubtPatience},
	rota.TroubleACMERenewal:         {LevelWarning, harmsNone, doubtPatience},
	rota.TroubleAPICertificate:      {LevelWarning, harmsNone, doubtPatience},
	rota.TroubleAPIListen:           {LevelWarning, harmsNone, doubtPatience},
	rota.TroubleReceiver:            {LevelWarning, harmsNone, doubtPatience},

	rota.TroubleDNSAddressAbsent:    {LevelWarning, harmsOwnNameServer, doubtPatience},
	rota.TroubleZonesRefused:        {LevelWarning, harmsAll, doubtPatience},
	rota.TroubleZoneAwaitsUpgrade:   {LevelWarning, harmsOwnNameServer, doubtPatience}, // a node reports only the first such zone
	rota.TroubleZoneDiffers:         {LevelWarning, harmsOwnNameServer, doubtPatience}, // likewise
	rota.TroubleTransfersHeld:       {LevelWarning, harmsConcerned, doubtPatience},
	rota.TroubleDNSSECKeyFile:       {LevelWarning, harmsSignedZones, doubtPatience},
	rota.TroubleDNSSECKeyMissing:    {LevelWarning, harmsSignedZones, doubtPatience},
	rota.TroubleOlderNodeCannotSign: {LevelWarning, harmsOwnNameServer, doubtPatience}, // the state does not know the zones yet
	rota.TroubleSignatures:          {LevelWarning, harmsSignedZones, doubtPatience},
	rota.TroubleGeoIP:               {LevelNote, harmsNone, doubtPatience},

	rota.TroubleCannotWrite:      {LevelWarning, harmsConcerned, doubtPatience},
	rota.TroublePublisherMissing: {LevelWarning, harmsConcerned, doubtPatience},
	rota.TroublePublisherDiffers: {LevelWarning, harmsConcerned, doubtPatience},

	rota.TroubleOverwritten: {LevelWarning, harmsNone, doubtPatience},

	rota.TroubleAliasesDown:       {LevelWarning, harmsConcerned, doubtPatience},
	rota.TroubleLookupFailed:      {LevelWarning, harmsConcerned, doubtPatience},
	rota.TroubleUnusableAddresses: {LevelWarning, harmsConcerned, doubtPatience},
	rota.TroubleTargetFiles:       {LevelWarning, harmsConcerned, doubtPatience},
	rota.TroubleUnusedTargets:     {LevelWarning, harmsNone, doubtPatience}, // another definition of each name is in force
	rota.TroubleSourceDiffers:     {LevelWarning, harmsConcerned, doubtPatience},

	rota.TroubleKubernetesAccess:     {LevelWarning, harmsAll, doubtPatience},
	rota.TroubleKubernetesUnreadable: {LevelWarning, harmsConcerned, doubtPatience},
	rota.TroubleKubernetesNamesTaken: {LevelWarning, harmsNone, doubtPatience}, // the objects get no service, and the owner of each name is not disturbed
	rota.TroubleLease:                {LevelWarning, harmsAll, doubtPatience},
	rota.TroubleLeadFailed:           {LevelWarning, harmsAll, doubtPatience},
	rota.TroubleStateUnreadable:      {LevelWarning, harmsAll, doubtPatience},
	rota.TroubleStateNotStored:       {LevelWarning, harmsAll, doubtPatience},
	rota.TroubleStateTooLarge:        {LevelWarning, harmsAll, doubtPatience},
}

// troublesShownAs has the troubles that become problems of another kind, and so have that kind's row in kinds.
var troublesShownAs = map[rota.TroubleKind]string{
	rota.TroubleUndecided:            problemUndecided,
	rota.TroubleNoQuorum:             problemUndecided,
	rota.TroubleAbstains:             problemSilent,
	rota.TroubleDead:                 problemDead,
	rota.TroubleLeaderCannotWrite:    problemFailing,
	rota.TroubleLeaderLacksPublisher: problemFailing,
}

func troubleRowOf(kind rota.TroubleKind) troubleRow { return cmp.Or(troubleRows[kind], unknownTrouble) }
