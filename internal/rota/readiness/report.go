package readiness

import "github.com/rota-dns/rota/internal/rota"

// Result is what is known about a condition.
type Result string

// The results. A condition that was not tried is never shown as holding.
const (
	Holds    Result = "holds"
	Fails    Result = "fails"
	NotTried Result = "not_tried"
)

// Severity says how a failing condition is reported.
type Severity string

// The severities.
const (
	Defect Severity = "defect" // something that the configuration relies on does not work
	Risk   Severity = "risk"   // all works as configured, but one failure would not be handled; accept_risks can accept it
)

// Cause is the stable code of a finding.
type Cause string

// The causes of failing conditions. Each has a row in rota.Risks. A finding about a condition that was not tried has no cause.
const (
	NoCheck            Cause = "no_check"            // check: an endpoint in the answer has no required check
	OnlyMachine        Cause = "only_machine"        // check: it asks only the machine, as a ping does, or misses a lost route for /
	OnlyRedirect       Cause = "only_redirect"       // check: it passes on a redirect, whether or not the application works
	PartlyExamined     Cause = "partly_examined"     // check: see Probe.Unexamined and Facts.IdlePattern
	CheckNeverPasses   Cause = "check_never_passes"  // check: no endpoint passes it
	NoVerdict          Cause = "no_verdict"          // check: an endpoint has no verdict, and waiting will not bring one
	StandbyRefused     Cause = "standby_refused"     // standby: the DNS would not take its address
	StandbyDown        Cause = "standby_down"        // standby: the other endpoints are down, or taken out by a person
	NoStandby          Cause = "no_standby"          // standby: clients would stay even if all other endpoints were up
	CertificateEnds    Cause = "certificate_ends"    // standby: a certificate is about to expire
	CertificateRefused Cause = "certificate_refused" // standby: the check refuses a certificate
	NodeOnEndpoint     Cause = "node_on_endpoint"    // node: rota would stop with the endpoint, or lose its majority or quorum
	NodesDown          Cause = "nodes_down"          // node: the same, but only because other nodes are down now
	UplinkNeverUp      Cause = "uplink_never_up"     // node: vantage.uplink has never answered
	Frozen             Cause = "frozen"              // node: a freeze, or `disabled: true`
	PrimaryOnEndpoint  Cause = "primary_on_endpoint" // dns: no primary would be left
	ServersOnEndpoint  Cause = "servers_on_endpoint" // dns: no name server of the zone would be left
	CannotWrite        Cause = "cannot_write"        // write: see Node.Writes and Zone.Write
	NotPublished       Cause = "not_published"       // write: a dry run, or no publisher
	UnmanagedRecord    Cause = "unmanaged_record"    // write: see Publisher.Unmanaged; also a name to which the service redirects
	Overwritten        Cause = "overwritten"         // write: see Publisher.Overwritten
	NotDelegated       Cause = "not_delegated"       // delegation: see Zone.Delegation
	SecondaryBehind    Cause = "secondary_behind"    // delegation: see Zone.Secondaries
	LongTTL            Cause = "long_ttl"            // ttl
	SlowCheck          Cause = "slow_check"          // ttl: rota needs longer than rota.LongestNotice to notice a failure
)

// Finding is a condition that fails or was not tried. Its texts never name the service, so that all services with the
// same cause have equal findings.
type Finding struct {
	Condition rota.FailoverCondition `json:"condition" enum:"check,standby,node,dns,write,delegation,ttl"`
	Result    Result                 `json:"result" enum:"fails,not_tried"`
	Severity  Severity               `json:"severity,omitempty" enum:"defect,risk" doc:"A defect is something that the configuration relies on and that does not work. With a risk, the installation works as configured, but one failure would not be handled."`
	Cause     Cause                  `json:"cause,omitempty" doc:"A stable code for the cause of a failing condition, such as certificate_ends."`
	Subject   string                 `json:"subject,omitempty" doc:"The address, node, publisher or zone that the finding is about."`
	Evidence  string                 `json:"evidence" doc:"What rota has seen, or why it has not tried the condition."`
	Cure      string                 `json:"cure,omitempty" doc:"What helps."`
	Never     bool                   `json:"never,omitempty" doc:"The name could never fail over, even if all servers were running."`
	Accepted  bool                   `json:"accepted,omitempty" doc:"The service accepts this risk with accept_risks."`
	Pending   bool                   `json:"pending,omitempty" doc:"The result is still open, and the condition may turn out to fail. Until then, the service is not called ready."`

	Publisher string `json:"publisher,omitempty" doc:"With the cause cannot_write: the publisher that cannot write."`

	// From is the evidence about a write or a delegation that the finding repeats, so that whoever has gathered that
	// evidence can recognize it. It is zero for other findings, and is not sent to other processes.
	From Evidence `json:"-"`
}

// Counts reports whether the finding keeps a service from being ready.
func (f Finding) Counts() bool { return f.Result == Fails && !f.Accepted }

// IsPending reports whether the finding keeps a service from being called ready, although nothing has failed yet.
func (f Finding) IsPending() bool { return f.Pending }

// State says in one word whether the next failover of a service would work.
type State string

// The states of a service.
const (
	Ready      State = "ready"       // no condition fails, apart from accepted risks
	NotReady   State = "not_ready"   // a condition fails
	Unknown    State = "unknown"     // no condition fails so far, but no endpoint has a verdict yet, or a finding is pending
	NoFailover State = "no_failover" // the service has a single endpoint, which is not worth a note
)

// Service is the judgment of one service. A condition without a finding holds.
type Service struct {
	State    State     `json:"state" enum:"ready,not_ready,unknown,no_failover" doc:"ready: no condition fails, apart from accepted risks; unknown: no endpoint has a verdict yet, or a finding is pending; no_failover: the service has only one endpoint."`
	Findings []Finding `json:"findings,omitempty" doc:"The conditions that fail, followed by those that were not tried. All other conditions hold."`
}

// MaxNames limits Entry.Names, so that a report stays small with 100,000 services.
const MaxNames = 100

// Entry is one finding with all the services that have it.
type Entry struct {
	Finding
	Count int         `json:"count" doc:"The number of services that have the finding."`
	Names []rota.Name `json:"names" doc:"The first 100 of these services."`
}

// MaxEntries limits Report.Entries for each cause. Without the limit, 100,000 certificates would be 100,000 entries.
const MaxEntries = 100

// Report is the judgment of all services.
type Report struct {
	Ready      int `json:"ready" doc:"The number of services whose next failover would work, as far as rota has tried it."`
	NotReady   int `json:"not_ready"`
	Unknown    int `json:"unknown" doc:"The number of services whose endpoints have no verdict yet, or that have a pending finding."`
	NoFailover int `json:"no_failover" doc:"The number of services that have only one endpoint."`

	// Entries has defects first, then risks, accepted risks, and conditions that were not tried.
	Entries []Entry `json:"entries" nullable:"false"`
	LeftOut int     `json:"left_out,omitempty" doc:"The number of findings that are not listed, because their cause already has 100 entries."`

	// Failing counts the services that are not ready, by the cause. It includes the findings that are left out.
	Failing map[Failure]int `json:"-"`
}

// Failure is a kind of finding, for counting.
type Failure struct {
	Condition rota.FailoverCondition
	Severity  Severity
	Cause     Cause
}
