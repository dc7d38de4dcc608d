package rota

import (
	"fmt"
	"strings"
)

// Trouble is something that is wrong with a node although it works. Kind, Node and Subject identify it, also in alerts.
// It has no level: internal/status decides that.
type Trouble struct {
	Kind    TroubleKind
	Node    string // empty: this node, or the whole cluster
	Subject string // such as a zone, if a node can have several troubles of this kind
	Cause   string // what is wrong and what follows from it, without the node
	Advice  string // what helps, unless Cause has it: that may quote an error, or be the whole text of another node

	Facts TroubleFacts // zero unless the trouble is with a DNS

	Concerns *Concerned // nil: the trouble is not limited to a part of the configuration, or another node has sent it
}

// Concerned is the part of the configuration that a trouble is about. It has a publisher, or some of the other fields.
type Concerned struct {
	Publisher string
	Zones     []Name // of the publisher; none: all its zones

	Services  []Name
	Source    string // of discovered services
	HostNames []Name // of endpoints
}

// TroubleFacts has the values from which another node describes a trouble with a DNS in its own words.
type TroubleFacts struct {
	Publisher string `json:"publisher,omitempty"` // that cannot write
	Reason    string `json:"reason,omitempty"`    // the publisher's error, or which dead address clients get and why
	Code      string `json:"code,omitempty"`      // of the publisher's error; it tells a wrong key from a zone that refuses
	Command   string `json:"command,omitempty"`   // to run on the leader
	Ends      bool   `json:"ends,omitempty"`      // Command ends the trouble, instead of showing more about it
	NamesAll  bool   `json:"names_all,omitempty"` // the subject has every service with a dead address
}

// NothingDecided is how the troubles that are Undecided describe their effect to people.
const NothingDecided = "nothing new can be decided"

// Troublef returns a trouble with a formatted cause.
func Troublef(kind TroubleKind, format string, args ...any) Trouble {
	return Trouble{Kind: kind, Cause: fmt.Sprintf(format, args...)}
}

// TroublesOf returns one trouble whose cause is the error, or none for nil.
func TroublesOf(kind TroubleKind, err error) []Trouble {
	if err == nil {
		return nil
	}
	return []Trouble{{Kind: kind, Cause: err.Error()}}
}

// Undecided reports whether the trouble says why nothing can be decided.
func (t Trouble) Undecided() bool { return t.Kind.Undecided() }

// Undecided reports whether troubles of this kind say why nothing can be decided.
func (k TroubleKind) Undecided() bool { return k == TroubleUndecided || k == TroubleNoQuorum }

// Text returns the cause and the advice. A colon is between them, unless the cause ends with a full stop or a semicolon.
func (t Trouble) Text() string {
	switch {
	case t.Advice == "":
		return t.Cause
	case strings.HasSuffix(t.Cause, "."), strings.HasSuffix(t.Cause, ";"):
		return t.Cause + " " + t.Advice
	}
	return t.Cause + ": " + t.Advice
}

// String returns the text with the node.
func (t Trouble) String() string {
	switch {
	case t.Node == "":
		return t.Text()
	case t.Kind == TroubleSilent, t.Kind == TroubleStale:
		return t.Node + " " + t.Text()
	}
	return t.Node + ": " + t.Text()
}

// TroubleTexts returns the String of each trouble.
func TroubleTexts(all []Trouble) (out []string) {
	for _, t := range all {
		out = append(out, t.String())
	}
	return out
}

// TroubleKind says what kind of Trouble a node has. Alerts and metrics contain it, so a released kind keeps its value.
// Each kind needs a row in internal/status/troubles.go, which gives its level, its scope and its patience.
type TroubleKind string

// The cluster cannot decide, or is divided.
const (
	TroubleUndecided    TroubleKind = "undecided" // The node cannot decide, because no event can be stored.
	TroubleNoQuorum     TroubleKind = "no_quorum" // The node cannot decide, because too few vantages vote.
	TroubleTiedVotes    TroubleKind = "tied_votes"
	TroubleMissingVotes TroubleKind = "missing_votes"
	TroubleTwoClusters  TroubleKind = "two_clusters"
	TroubleStillAlone   TroubleKind = "still_alone"
	TroubleUnfitLeader  TroubleKind = "unfit_leader"
	TroubleOrderDropped TroubleKind = "order_dropped"
	TroubleFrozen       TroubleKind = "frozen"
)

// A node notices these of another node. Their causes continue that node's name.
const (
	TroubleSilent TroubleKind = "silent"
	TroubleStale  TroubleKind = "stale"
)

// Probes and clocks.
const (
	TroubleAbstains          TroubleKind = "abstains"
	TroubleWasCutOff         TroubleKind = "was_cut_off"
	TroubleProbesLate        TroubleKind = "probes_late"
	TroubleDuplicateReporter TroubleKind = "duplicate_reporter"
	TroubleHealthd           TroubleKind = "healthd"
	TroubleSiteVantages      TroubleKind = "site_vantages"
	TroubleClock             TroubleKind = "clocks_differ"
	TroubleWallClock         TroubleKind = "wall_clock"
)

// The membership of a node.
const (
	TroubleNotAdded       TroubleKind = "not_added"
	TroubleJoinFailed     TroubleKind = "join_failed"
	TroubleAwaitsVote     TroubleKind = "awaits_vote"
	TroubleForeignCluster TroubleKind = "foreign_cluster"
	TroubleDuplicateID    TroubleKind = "duplicate_id"
	TroubleMemberData     TroubleKind = "member_data"
	TroubleMissingEvents  TroubleKind = "missing_events"
	TroubleOlderNode      TroubleKind = "older_node"
)

// Files that a node writes.
const (
	TroubleEventLog     TroubleKind = "event_log"
	TroubleStateFile    TroubleKind = "state_file"
	TroubleIdentityFile TroubleKind = "identity_file"
	TroubleSnapshot     TroubleKind = "snapshot"
	TroubleDamagedFile  TroubleKind = "damaged_file"
	TroubleLogFile      TroubleKind = "log_file"
)

// The configuration.
const (
	TroubleConfigRefused        TroubleKind = "config_refused"
	TroubleConfigIncludeMissing TroubleKind = "config_include_missing"
	TroubleConfigNeedsRestart   TroubleKind = "config_needs_restart"
	TroubleConfigPartial        TroubleKind = "config_partial"
	TroubleConfigDiffers        TroubleKind = "config_differs"
	TroubleAddedMisfits         TroubleKind = "added_misfits"
)

// Certificates, the API and notifications.
const (
	TroubleNodeCertificate     TroubleKind = "node_certificate"
	TroubleCertificateFiles    TroubleKind = "certificate_files"
	TroubleCAFiles             TroubleKind = "ca_files"
	TroubleCAReplaced          TroubleKind = "ca_replaced"
	TroubleCAChange            TroubleKind = "ca_change"
	TroubleCAChangeInterrupted TroubleKind = "ca_change_interrupted"
	TroubleACMENoCertificate   TroubleKind = "acme_no_certificate"
	TroubleACMERenewal         TroubleKind = "acme_renewal"
	TroubleAPICertificate      TroubleKind = "api_certificate"
	TroubleAPIListen           TroubleKind = "api_listen"
	TroubleReceiver            TroubleKind = "receiver"
)

// rota's own name server.
const (
	TroubleDNSAddressAbsent TroubleKind = "dns_address_absent"
	TroubleStrictCatchingUp TroubleKind = "strict_catching_up"
	TroubleStrictUnknown    TroubleKind = "strict_unknown"
	TroubleZonesRefused     TroubleKind = "zones_refused"
	TroubleZoneDiffers      TroubleKind = "zone_differs"
	TroubleTransfersHeld    TroubleKind = "transfers_held"
	TroubleDNSSECKeyFile    TroubleKind = "dnssec_key_file"
	TroubleDNSSECKeyMissing TroubleKind = "dnssec_key_missing"
	TroubleSignatures       TroubleKind = "signatures"
	TroubleGeoIP            TroubleKind = "geoip"
)

// A node would be unable to write a failover. The subject begins with the name of the publisher.
const (
	TroubleCannotWrite      TroubleKind = "cannot_write"
	TroublePublisherMissing TroubleKind = "publisher_missing"
	TroublePublisherDiffers TroubleKind = "publisher_differs"
)

// The leader tells the other nodes of these faults of a DNS.
const (
	TroubleDead                 TroubleKind = "dead"
	TroubleOverwritten          TroubleKind = "records_overwritten"
	TroubleLeaderCannotWrite    TroubleKind = "leader_cannot_write"
	TroubleLeaderLacksPublisher TroubleKind = "leader_lacks_publisher"
)

// The discovery of endpoints.
const (
	TroubleAliasesDown       TroubleKind = "aliases_down"
	TroubleLookupFailed      TroubleKind = "lookup_failed"
	TroubleUnusableAddresses TroubleKind = "unusable_addresses"
	TroubleTargetFiles       TroubleKind = "target_files"
	TroubleUnusedTargets     TroubleKind = "unused_targets"
	TroubleSourceDiffers     TroubleKind = "source_differs"
)

// Kubernetes.
const (
	TroubleKubernetesAccess     TroubleKind = "kubernetes_access"
	TroubleKubernetesUnreadable TroubleKind = "kubernetes_unreadable"
	TroubleKubernetesNamesTaken TroubleKind = "kubernetes_names_taken"
	TroubleLease                TroubleKind = "lease_unreadable"
	TroubleLeadFailed           TroubleKind = "lead_failed"
	TroubleStateUnreadable      TroubleKind = "state_unreadable"
	TroubleStateNotStored       TroubleKind = "state_not_stored"
	TroubleStateTooLarge        TroubleKind = "state_too_large"
)
