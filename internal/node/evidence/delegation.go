package evidence

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/util/immutable"
	"github.com/rota-dns/rota/internal/witness"
)

// relation says how a name server is related to the DNS that a publisher writes.
type relation int

const (
	unproven relation = iota
	follows           // it is that DNS, or gets its changes
	behind            // it has an older version of the same zone
	otherDNS
)

// publishedZone is a zone of a publisher with its servers.
type publishedZone struct {
	sighting
	p       *config.Publisher
	host    host                 // zero: the publisher has no hosted DNS
	primary *witness.SeenServer  // nil: the publisher sends no dynamic updates, or its primary has not answered
	public  []witness.SeenServer // to which clients are sent
}

func (s sighting) publishedZone(p *config.Publisher) readiness.Zone {
	if p.Proof.Off {
		off := notTried("publisher %s has `proof: off`, so rota does not query the name servers", p.Name)
		return readiness.Zone{Name: s.Name, Delegation: off, Secondaries: off}
	}
	if _, err := parseFence(s.Reach.Fence); err != nil { // before the first write, a wildcard TXT record answers for the fence
		s.Reach.Fence = ""
	}
	z := publishedZone{sighting: s, p: p, host: hosts[p.Type]}
	z.public = immutable.Filter(s.Reach.Servers, func(x witness.SeenServer) bool { return !x.Origin })
	z.primary = s.Reach.Primary()
	out := readiness.Zone{Name: s.Name, NameServers: nameServers(z.public), Delegation: z.delegation()}
	if out.Delegation.Result == readiness.Fails || len(z.public) == 0 || z.Hidden { // one cause is one finding
		out.Secondaries = readiness.Evidence{Result: readiness.NotTried, Text: out.Delegation.Text}
	} else {
		out.Secondaries = z.secondaries()
	}
	hasFailed := out.Delegation.Result == readiness.Fails || out.Secondaries.Result == readiness.Fails
	if awaited := z.awaited(); len(awaited) > 0 && !hasFailed && !out.Secondaries.Pending {
		out.Secondaries = z.pending(awaited)
	}
	return out
}

// awaited returns the public servers that have never shown a write, if rota has written a fence or `rota doctor` could
// make a change. Such a server may be a secondary that needs a few more seconds, or a copy that will never follow.
func (z publishedZone) awaited() []witness.SeenServer {
	canBeSettled := z.Reach.Fence != "" || z.Reach.Keyed != nil
	if z.shared || !canBeSettled {
		return nil
	}
	wasWritten := z.Reach.Fence != "" || z.Reach.Keyed.AreNew
	return immutable.Filter(z.related(unproven), func(s witness.SeenServer) bool {
		if s.Primary && !wasWritten { // every new installation looks like this, so it is only "not tried"
			return false
		}
		return !z.hasFence(s)
	})
}

// noChangeShown describes servers that may or may not follow the publisher.
func (z publishedZone) noChangeShown(servers []witness.SeenServer) readiness.Evidence {
	if len(servers) > 1 {
		return notTried("the name servers %s of %s have not yet shown any of rota's changes", listed(servers), z.Zone)
	}
	return notTried("the name server %s of %s has not yet shown any of rota's changes", listed(servers), z.Zone)
}

// pending describes the result of awaited.
func (z publishedZone) pending(awaited []witness.SeenServer) readiness.Evidence {
	out := z.noChangeShown(awaited)
	out.Pending = true
	switch {
	case z.Reach.Fence != "": // the witness settles it within proof.within
	case z.Reach.Keyed.AreNew:
		out.Cure = "if that server counts its own serials, as a signer does, start rota and run `rota doctor` again"
	default:
		out.Cure = "`rota doctor --write`, or the first write of a running rota, shows whether changes reach that server"
	}
	return out
}

// AwaitWitness marks a zone of a running publisher as pending, until the witness has asked its name servers and knows
// the fence that they must show. Otherwise a domain that has moved would be called ready after each start. fence is the
// fence that the publisher has read, if any.
func AwaitWitness(z *readiness.Zone, seen witness.Reach, fence string) {
	knowsFence := fence == "" || seen.Fence != ""
	hasCompared := seen.Asked && (knowsFence || len(seen.Servers) == 0)
	hasFailed := z.Delegation.Result == readiness.Fails || z.Secondaries.Result == readiness.Fails
	if hasCompared || hasFailed {
		return
	}
	z.Secondaries = notTried("rota has not yet queried all name servers of %s", z.Name.Short())
	if seen.Asked {
		z.Secondaries = notTried("rota has not yet looked for its last write at the name servers of %s", z.Name.Short())
	}
	z.Secondaries.Pending = true
}

const movedCure = witness.PublishCure + "; " +
	"with views, " + witness.ViewCure + "; " +
	"if this DNS is meant only for internal clients, name its servers in proof.servers"

// delegation says whether the parent zone leads clients to a server that has what the publisher writes.
func (z publishedZone) delegation() readiness.Evidence {
	others := z.related(otherDNS)
	switch {
	case len(z.p.Proof.Servers) > 0:
		return notTried("publisher %s has proof.servers, so rota does not ask the parent zone", z.p.Name)
	case witness.NeverDelegated(z.Name) && len(z.public) == 0:
		return notTried("%s is a private zone, which no parent zone delegates", z.Zone)
	case z.Reach.Missing:
		return fails("have the zone delegated in its parent zone, or correct the name of the zone",
			"%s does not delegate %s, so resolvers do not find it", z.Reach.ParentText(), z.Zone)
	case len(z.public) == 0:
		return notTried("the name servers of %s have not been found", z.Zone)
	case z.Hidden:
		return notTried("%s", witness.HiddenText(z.Zone))
	case len(z.related(follows)) > 0:
		return holds
	case len(others) > 0:
		out := fails(z.Reach.DelegationCure(movedCure),
			"the delegation of %s leads to %s, which is not the DNS that publisher %s writes: %s",
			z.Zone, listed(others), z.p.Name, z.difference(others[0]))
		out.MayBeIntended = z.maySplitViews(others[0])
		out.Passing = out.MayBeIntended || z.mayOnlyBeSlow(others[0])
		return out
	case len(immutable.Filter(z.public, refuses)) == len(z.public):
		return fails("create the zone on these servers, or correct the delegation",
			"the delegation of %s leads to servers that do not have the zone: %s", z.Zone, listed(z.public))
	case len(immutable.Filter(z.public, isSilent)) == len(z.public):
		return notTried("no name server of %s has answered", z.Zone)
	case len(z.host.marks) > 0 && !z.shared && !slices.ContainsFunc(z.public, z.isAtHost):
		return z.suspicion()
	case z.Reach.Fence == "" && z.primary == nil:
		return notTried("rota checks whether the changes of publisher %s reach %s only after the running node has written the zone",
			z.p.Name, listed(z.public))
	}
	return notTried("%s has not shown that it gets the changes of publisher %s", listed(z.public), z.p.Name)
}

// mayOnlyBeSlow reports whether a provider's server has an earlier fence of the same installation. Some providers need
// minutes for a change, and `rota doctor` waits only seconds.
func (z publishedZone) mayOnlyBeSlow(s witness.SeenServer) bool {
	isForeign := len(z.host.marks) > 0 && !z.isAtHost(s)
	return z.primary == nil && !isForeign && s.Fence != ""
}

// maySplitViews reports whether a server may differ from the primary on purpose: it has rota's current fence and only
// other NS records, or the primary is an internal server whose clients never follow the public delegation.
func (z publishedZone) maySplitViews(s witness.SeenServer) bool {
	if z.primary == nil {
		return false
	}
	return z.hasFence(s) || z.primary.Addr.Addr().IsPrivate() || z.mayCopyKeysView(s)
}

// mayCopyKeysView reports whether another view may get its data from the key's view. Only a write reveals that.
func (z publishedZone) mayCopyKeysView(s witness.SeenServer) bool {
	return z.isOtherView(s) && !s.FenceOverdue
}

// suspicion describes name servers that do not have the names of the publisher's host.
func (z publishedZone) suspicion() readiness.Evidence {
	const format = "the delegation of %s leads to %s, but publisher %s writes at %s, whose servers usually have other names"
	out := fails(movedCure, format, z.Zone, listed(z.public), z.p.Name, z.host.name)
	if !z.Reach.WasFollowed {
		out.Result = readiness.NotTried
		out.Cure = "`rota doctor --write` finds out whether these servers show rota's changes"
	}
	return out
}

// secondaries says whether all servers to which clients are sent have what the publisher writes.
func (z publishedZone) secondaries() readiness.Evidence {
	if others := z.related(otherDNS); len(others) > 0 {
		const cure = "let that server transfer the zone, or remove it from the NS records of the zone and of its parent"
		out := fails(z.Reach.SerialCureOr(cure),
			"the name server %s of %s does not get the changes of publisher %s: %s",
			listed(others), z.Zone, z.p.Name, z.difference(others[0]))
		out.MayBeIntended = z.hasFence(others[0]) || z.mayCopyKeysView(others[0])
		if z.isOtherView(others[0]) {
			out.Cure = witness.ViewCure
		}
		return out
	}
	isPublic := func(server string) bool {
		return slices.ContainsFunc(z.public, func(s witness.SeenServer) bool { return s.String() == server && !s.Primary })
	}
	lagCure := z.Reach.LagCure(transferCure)
	stuck, lags := z.stuck(isPublic)
	lags = lags && !z.shared
	if lags && !z.mayCatchUp() {
		stuck.Cure = z.Reach.SerialCureOr(lagCure)
		return stuck
	}
	if late := z.related(behind); len(late) > 0 {
		return fails(lagCure, "the name server %s of %s does not show rota's last write", listed(late), z.Zone)
	}
	if lame := immutable.Filter(z.public, refuses); len(lame) > 0 {
		return fails(lagCure, "the name server %s does not have the zone %s: %s", listed(lame), z.Zone, lame[0].Refusal)
	}
	if lags {
		out := notTried("%s, but it may only be slow", stuck.Text)
		out.Cure, out.Pending = "`rota doctor --write` shows whether changes reach that server", true
		return out
	}
	if silent := unanswered(z.public); len(silent) > 0 {
		return notTried("the name server %s of %s has not answered", listed(silent), z.Zone)
	}
	if copies := z.related(unproven); len(copies) > 0 && z.primary != nil {
		return z.noChangeShown(copies)
	}
	if len(z.p.Primaries()) > 0 && z.primary == nil {
		return notTried("the primary of %s has not told its serial", z.Zone)
	}
	if z.shared && slices.ContainsFunc(z.Servers, func(s witness.ProofServer) bool { return s.State == witness.ServerBehind }) {
		return notTried("several publishers write %s, so the serials of its name servers cannot be compared", z.Zone)
	}
	return holds
}

// CommandWait is how long `rota doctor` waits for a secondary. A node waits for proof.within, but here a person waits.
const CommandWait = 15 * time.Second

// mayCatchUp reports whether a secondary's lag is too little evidence for `rota doctor`: the missing change is not
// rota's, and the command has not waited as long as a node would.
func (z publishedZone) mayCatchUp() bool {
	isBeforeAnyWrite := z.Reach.Keyed != nil && !z.Reach.Keyed.AreNew && z.Reach.Fence == ""
	return isBeforeAnyWrite && cmp.Or(z.p.Proof.Within, witness.DefaultWithin) > CommandWait
}

// related returns the public servers that answer for the zone and have a relation.
func (z publishedZone) related(r relation) []witness.SeenServer {
	return immutable.Filter(z.public, func(s witness.SeenServer) bool { return s.SOA != nil && z.relationOf(s) == r })
}

// relationOf applies the rules of DESIGN.md to a server that answers for the zone.
func (z publishedZone) relationOf(s witness.SeenServer) relation {
	sameOrigin := z.primary != nil && !z.hasOtherSOA(s)
	isNewer := sameOrigin && int32(s.SOA.Serial-z.primary.SOA.Serial) > 0 // RFC 1982 §3.2
	switch {
	case z.difference(s) == "":
	case z.shared:
		return unproven
	case sameOrigin && !z.hasOtherNS(s) && !isNewer && s.SOA.Serial != z.primary.SOA.Serial:
		return behind
	default:
		return otherDNS
	}
	var proven bool
	switch {
	case z.Reach.HasShownChange(s):
		proven = true
	case s.Primary: // with views, even the primary can hide rota's writes from clients
		proven = z.hasFence(s)
	case z.primary != nil:
		isCopyOfPrimary := sameOrigin && !isNewer && z.hasFence(s)
		proven = isCopyOfPrimary && !witness.DisjointNS(z.Reach.NS, z.primary.NS)
	case len(z.host.marks) > 0:
		proven = z.isAtHost(s) && s.Fence != ""
	default:
		proven = z.hasFence(s)
	}
	if proven {
		return follows
	}
	return unproven
}

// difference says what shows that a server does not serve what the publisher writes. It is empty if nothing does.
func (z publishedZone) difference(s witness.SeenServer) string {
	switch {
	case !s.Followed && z.hasOtherNS(s):
		return "the two have different NS records"
	case !s.Followed && z.hasOtherSOA(s) && !z.hasFence(s):
		return "the two have different SOA records"
	case !s.Followed && len(z.host.marks) > 0 && !z.isAtHost(s) && isAtKnownHost(s.Name):
		return "that server does not belong to " + z.host.name
	case s.FenceOverdue && !z.hasFence(s):
		return "that server does not show rota's last write of the record " + provider.FenceKey(z.Name).Name.Short()
	case z.isOtherView(s):
		return fmt.Sprintf("that server has serial %d, but serial %d for queries with the publisher's key",
			s.SOA.Serial, z.Reach.Keyed.After)
	}
	return ""
}

// isOtherView reports whether the primary shows another copy of the zone to queries without the publisher's key.
func (z publishedZone) isOtherView(s witness.SeenServer) bool {
	if !s.Primary || z.Reach.Keyed == nil || len(z.p.Primaries()) > 1 { // the key's queries may have gone to another primary
		return false
	}
	return !z.Reach.Keyed.Include(s.SOA.Serial) && !z.hasFence(s)
}

func (z publishedZone) isAtHost(s witness.SeenServer) bool { return z.host.runs(s.Name) }

func (z publishedZone) hasOtherNS(s witness.SeenServer) bool {
	return z.primary != nil && witness.DisjointNS(s.NS, z.primary.NS)
}

func (z publishedZone) hasOtherSOA(s witness.SeenServer) bool {
	if z.primary == nil {
		return false
	}
	return !strings.EqualFold(s.SOA.Ns, z.primary.SOA.Ns) || !strings.EqualFold(s.SOA.Mbox, z.primary.SOA.Mbox)
}

// hasFence reports whether a server has the publisher's fence. A later fence of the same owner counts too, because a
// leader may have written since the publisher's DNS was read.
func (z publishedZone) hasFence(s witness.SeenServer) bool {
	wanted, wantedErr := parseFence(z.Reach.Fence)
	seen, seenErr := parseFence(s.Fence)
	if wantedErr != nil || seenErr != nil {
		return false
	}
	return s.Fence == z.Reach.Fence || seen.Owner == wanted.Owner && seen.Newer(wanted)
}

func parseFence(data string) (provider.Fence, error) {
	return provider.ParseFence(rota.RRset{Data: []string{data}})
}
