package rota

// TroubleKind says what kind of Trouble a node has. Alerts and metrics contain it, so a released kind keeps its value.
// Each kind needs a row in internal/status/troubles.go, which gives its level, its scope and its patience.
type TroubleKind string

// The cluster cannot decide, or is divided.
const (
	TroubleUndecided    TroubleKind = "undecided"
	TroubleNoQuorum     TroubleKind = "no_quorum"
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
	TroubleDowngrade      TroubleKind = "downgrade"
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
	TroubleDNSAddressAbsent    TroubleKind = "dns_address_absent"
	TroubleZonesRefused        TroubleKind = "zones_refused"
	TroubleZoneAwaitsUpgrade   TroubleKind = "zone_awaits_upgrade"
	TroubleZoneDiffers         TroubleKind = "zone_differs"
	TroubleTransfersHeld       TroubleKind = "transfers_held"
	TroubleDNSSECKeyFile       TroubleKind = "dnssec_key_file"
	TroubleDNSSECKeyMissing    TroubleKind = "dnssec_key_missing"
	TroubleOlderNodeCannotSign TroubleKind = "older_node_cannot_sign"
	TroubleSignatures          TroubleKind = "signatures"
	TroubleGeoIP               TroubleKind = "geoip"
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
