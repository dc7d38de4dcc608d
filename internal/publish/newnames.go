package publish

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// A publisher replaces whatever addresses the name of a service has. For a name that nobody wrote into the
// configuration, such as the host of an Ingress, no person has agreed to that. Such a name is therefore judged before it
// becomes a service. Its second address family is judged in the same way, before that family gets its first endpoint.
// Nothing that rota already publishes is judged again, because it could not fail over while it waited.

// NewName is a name that a Kubernetes object or a registering host asks for.
type NewName struct {
	Name    rota.Name
	Zone    rota.Name   // empty: the publisher finds it
	Data    []string    // the addresses and CNAME targets that belong to the name
	Hosts   []rota.Name // the host names among its endpoints, whose addresses belong to it too
	Proxied bool        // it asks for the proxy of its provider

	IsOnOwnServer bool // rota's own name server publishes it too

	// Family is not 0 if rota already has the name, and only the addresses of this type are new. See State.MissingFamily.
	Family rota.Type
}

// describeUse returns "in use", and says so if that concerns only one address family.
func (n NewName) describeUse() string { return "in use" + forFamily(n.Family) }

// forFamily returns the words that limit a statement about a name to an address family, if there is one.
func forFamily(t rota.Type) string {
	if t == 0 {
		return ""
	}
	return " for " + rota.FamilyName(t)
}

// NewNameOf returns the NewName of a service that does not exist yet.
func NewNameOf(v *rota.Service) NewName {
	n := NewName{Name: v.Name, Zone: v.Zone, Data: CNAMETargets(v)}
	n.IsOnOwnServer = slices.Contains(v.Publish, rota.Embedded)
	for _, e := range v.Endpoints {
		n.Data = append(n.Data, e.Address.String())
	}
	for _, e := range v.ByName {
		n.Hosts = append(n.Hosts, e.Name)
	}
	return n
}

// WaitCause says why a new name may not become a service yet.
type WaitCause string

// The causes. The API shows them as codes of a plan's reasons.
const (
	WaitUnread     WaitCause = "name-unread"     // the first read has not ended
	WaitUnreadable WaitCause = "name-unreadable" // the records of the name are unknown
	WaitForeign    WaitCause = "name-in-use"     // the name has records that rota would destroy
	WaitProxy      WaitCause = "name-unproxied"  // the name would be created without the proxy that it asks for
)

// Wait is a new name that a publisher holds back.
type Wait struct {
	Name   rota.Name
	Family rota.Type // as in NewName; not 0: the other family does not wait
	Zone   rota.Name // empty: unknown
	Cause  WaitCause
	Text   string // the name, the cause and the cure
}

// Subject says for people what waits: a name, or one of its address families.
func (w Wait) Subject() string { return w.Name.Short() + forFamily(w.Family) }

// refusalLife is how long the plan shows a refused registration, so that a person can import its name.
const refusalLife = 24 * time.Hour

// newNames has the names that wait for a publisher's judgment. They are only in memory, because a new leader asks again.
type newNames struct {
	wake chan struct{} // signals ReadNewNames that another name may be due

	mu      sync.Mutex // guards the maps and their waitingNames
	sources map[string]*askingSource
	hosts   map[hostsName]*waitingName
}

type askingSource struct {
	names   map[rota.Name]*waitingName
	changed func()
}

type hostsName struct {
	host string
	name rota.Name
}

// waitingName is a NewName with what is known about its records.
type waitingName struct {
	NewName
	since     time.Time
	own       map[string]bool // all that Data and Hosts have had since then; the DNS may still show an earlier endpoint
	isReading bool
	finding   *finding      // nil: not read yet
	wasRead   chan struct{} // closed with the first finding
}

func newWaitingName(n NewName) *waitingName {
	w := &waitingName{NewName: n, since: time.Now(), own: map[string]bool{}, wasRead: make(chan struct{})}
	for _, host := range n.Hosts {
		w.own[host.String()] = true // external-dns writes a CNAME for a host name
	}
	w.addOwn(n.Data)
	return w
}

func (w *waitingName) addOwn(data []string) {
	for _, d := range data {
		w.own[d] = true
	}
}

// lacksZone reports whether the DNS has answered that it has no zone for the name, and so no record of it either. That
// forbids no registration, because `rota register` does not ask again. The publisher reports the missing zone itself.
func (w *waitingName) lacksZone() bool {
	f := w.finding
	return f != nil && f.fault != nil && f.fault.Code == provider.CodeNoZone && !f.fault.Transient
}

// JudgeNewNames replaces the new names of a source, and returns those that have to wait. It sends no request.
// ReadNewNames reads their records, and then calls changed, which must not block.
func (p *Publisher) JudgeNewNames(source string, names []NewName, changed func()) (waits []Wait) {
	q := &p.newNames
	j := p.newJudge()
	q.mu.Lock()
	defer q.mu.Unlock()
	var before map[rota.Name]*waitingName
	if s := q.sources[source]; s != nil {
		before = s.names
	}
	now := make(map[rota.Name]*waitingName, len(names))
	q.sources[source] = &askingSource{names: now, changed: changed}
	for _, n := range names {
		if !j.needsRecords(n) {
			continue
		}
		w := before[n.Name]
		if w == nil || w.Family != n.Family || !slices.Equal(w.Hosts, n.Hosts) {
			w = newWaitingName(n)
			q.wakeLoop()
		}
		w.NewName = n
		w.addOwn(n.Data)
		now[n.Name] = w
		if wait, isWaiting := j.judge(w, q.ofSources(n.Name)); isWaiting {
			waits = append(waits, wait)
		}
	}
	return waits
}

// JudgeHost reads the new names of a registering host, and returns those that have to wait. If ctx ends
// first, the names count as unread.
func (p *Publisher) JudgeHost(ctx context.Context, host string, names []NewName) (waits []Wait) {
	q := &p.newNames
	j := p.newJudge()
	var asked []*waitingName
	q.mu.Lock()
	for _, n := range names {
		if j.needsRecords(n) {
			w := newWaitingName(n)
			q.hosts[hostsName{host, n.Name}] = w
			asked = append(asked, w)
			q.wakeLoop()
		}
	}
	q.mu.Unlock()
	for _, w := range asked {
		select {
		case <-w.wasRead:
		case <-ctx.Done():
		}
	}

	j = p.newJudge() // Another host may have made the name a service in the meantime.
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, w := range asked {
		wait, isWaiting := j.judge(w, nil)
		if isWaiting && !w.lacksZone() {
			waits = append(waits, wait)
		}
		if key := (hostsName{host, w.Name}); wait.Cause != WaitForeign && q.hosts[key] == w {
			delete(q.hosts, key)
		}
	}
	return waits
}

// WaitingNames returns the names of sources that wait, and the names for which this node has refused a host. Both are
// sorted, and leave out the names whose first read has not ended.
func (p *Publisher) WaitingNames() (ofSources, ofHosts []Wait) {
	q := &p.newNames
	if q.isEmpty() { // Each status asks several times, and on a follower, Source.State examines all targets.
		return nil, nil
	}
	j := p.newJudge()
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, s := range q.sources {
		for _, w := range s.names {
			if wait, isWaiting := j.judge(w, q.ofSources(w.Name)); isWaiting {
				ofSources = append(ofSources, wait)
			}
		}
	}
	for _, w := range q.hosts {
		wasAccepted := w.Family == 0 && j.isHostRecord(w.Name)
		isCurrent := time.Since(w.since) < refusalLife && !wasAccepted
		if wait, isWaiting := j.judge(w, nil); isWaiting && isCurrent {
			ofHosts = append(ofHosts, wait)
		}
	}
	return sortedWaits(ofSources), sortedWaits(ofHosts)
}

// zonesOfNamesToImport returns the zones in which a name waits for an import, or has been imported and may be no service
// yet. A zone may occur several times.
func (p *Publisher) zonesOfNamesToImport(st *state.State) (zones []rota.Name) {
	for _, wait := range slices.Concat(p.WaitingNames()) {
		if wait.Cause == WaitForeign {
			zones = append(zones, wait.Zone)
		}
	}
	for _, x := range p.importsOfNames(st) {
		zones = append(zones, x.Zone)
	}
	return zones
}

// importsOfNames returns the unexpired imports that list names. An import without names does not count, because its
// author has not seen the records. Otherwise a zone that moves to another machine would be open to every Ingress for ten
// minutes.
func (p *Publisher) importsOfNames(st *state.State) (imports []state.Instructed) {
	for _, x := range st.Publishing().Instructed() {
		isOwnImport := x.Verb == state.VerbImport && x.Publisher == p.o.Name
		if isOwnImport && len(x.Names) > 0 && p.o.Now().Before(x.Until) {
			imports = append(imports, x)
		}
	}
	return imports
}

func sortedWaits(all []Wait) []Wait {
	all = slices.DeleteFunc(all, func(w Wait) bool { return w.Cause == WaitUnread })
	slices.SortFunc(all, func(a, b Wait) int { return strings.Compare(string(a.Name)+a.Text, string(b.Name)+b.Text) })
	return slices.CompactFunc(all, func(a, b Wait) bool { return a.Name == b.Name })
}

// ofSources returns what all sources ask for under a name. The caller holds q.mu.
func (q *newNames) ofSources(name rota.Name) (out []*waitingName) {
	for _, s := range q.sources {
		if w := s.names[name]; w != nil {
			out = append(out, w)
		}
	}
	return out
}

func (q *newNames) isEmpty() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.sources) == 0 && len(q.hosts) == 0
}

func (q *newNames) wakeLoop() {
	select {
	case q.wake <- struct{}{}:
	default: // A signal is already waiting.
	}
}

// nameJudge decides about new names in one state.
type nameJudge struct {
	o        *Options
	state    *state.State
	imported map[rota.Name]bool
}

func (p *Publisher) newJudge() nameJudge {
	j := nameJudge{o: &p.o, state: p.o.Source.State(), imported: map[rota.Name]bool{}}
	for _, x := range p.importsOfNames(j.state) {
		for _, n := range x.Names {
			j.imported[n] = true
		}
	}
	return j
}

// lacksProxy reports whether the first record of a name would be created without the proxy that the name asks for.
func (j nameJudge) lacksProxy(n NewName) bool {
	return n.Proxied && n.Family == 0 && j.o.ProxiesNew != nil && !j.o.ProxiesNew(false)
}

// mayDestroy reports whether a service would replace foreign records. With the TXT registry it would not.
func (j nameJudge) mayDestroy(n NewName) bool {
	return !j.o.registry(n.Zone).on && !j.imported[n.Name]
}

// isHostRecord reports whether a registered host has a name as its own record. Such a name is rota's although it is no
// service, so an earlier refusal no longer applies, even if another node has accepted the host.
func (j nameJudge) isHostRecord(name rota.Name) bool {
	return slices.ContainsFunc(rota.AddressTypes[:], func(t rota.Type) bool {
		return j.state.Hosts().Claim(rota.Key{Name: name, Type: t}) != nil
	})
}

// needsRecords reports whether the judgment of a name depends on its records.
func (j nameJudge) needsRecords(n NewName) bool {
	return n.isNewIn(j.state) && (j.mayDestroy(n) || j.lacksProxy(n))
}

// isNewIn reports whether a state still lacks the name, or the address family that the name asks for.
func (n NewName) isNewIn(st *state.State) bool {
	if n.Family != 0 {
		return st.MissingFamily(n.Name) == n.Family
	}
	return !st.ServiceList().Has(n.Name)
}

// judge returns why a name has to wait. Clusters that share a name each know only their own addresses, so the endpoints
// of all its parts count.
func (j nameJudge) judge(w *waitingName, parts []*waitingName) (_ Wait, isWaiting bool) {
	if !j.needsRecords(w.NewName) {
		return Wait{}, false
	}
	f := w.finding
	if f == nil {
		why := fmt.Sprintf("%s waits until the publisher %s has read its records", w.Name.Short(), j.o.Name)
		return Wait{Name: w.Name, Family: w.Family, Cause: WaitUnread, Text: why}, true
	}
	// A block may list a publisher only for its other names. Any other name waits for its zone, which may arrive with
	// foreign records, and loses nothing by waiting.
	if w.lacksZone() && w.IsOnOwnServer {
		return Wait{}, false
	}
	own := maps.Clone(w.own)
	for _, part := range parts {
		maps.Copy(own, part.own)
	}
	foreign := slices.DeleteFunc(slices.Clone(f.data), func(data string) bool { return own[data] })
	// Without a record of its own, the name may be that of an IPv6 server, whose clients a new A record would divert.
	hasOwnRecord := f.hasLeftovers || len(foreign) < len(f.data)
	switch {
	case w.Family != 0: // The other records are rota's already.
		foreign = slices.DeleteFunc(foreign, func(data string) bool { return typeOfData(data) != w.Family })
	case hasOwnRecord && !j.lacksProxy(w.NewName):
		foreign = replacedBy(own, foreign)
	}
	// A new record inherits the proxy only from a record that stays until rota writes. A person may delete a foreign
	// record at any time, and has to delete a CNAME that rota would not write itself.
	stays := func(data string) bool {
		return !slices.Contains(foreign, data) && (!isCNAMEData(data) || slices.Contains(w.Data, data))
	}
	wait := Wait{Name: w.Name, Family: w.Family, Zone: f.zone}
	switch {
	case f.fault != nil:
		wait.Cause, wait.Text = WaitUnreadable, j.describeUnreadable(w.NewName, f.fault)
	case j.lacksProxy(w.NewName) && !slices.ContainsFunc(f.data, stays): // first, or the advice would be to delete records
		wait.Cause, wait.Text = WaitProxy, j.describeProxy(w.Name)
	case len(foreign) > 0 && j.mayDestroy(w.NewName):
		wait.Cause, wait.Text = WaitForeign, j.describeForeign(w.NewName, f.zone, foreign)
	default:
		return Wait{}, false
	}
	return wait, true
}

// replacedBy returns the foreign records that the own records of a name could replace. A publisher leaves an address
// family without endpoints alone. However, a fallback or a host name may become a CNAME, which excludes all addresses.
func replacedBy(own map[string]bool, foreign []string) (replaced []string) {
	written := map[rota.Type]bool{}
	for data := range own {
		written[typeOfData(data)] = true
	}
	for _, data := range foreign {
		t := typeOfData(data)
		if written[t] || written[rota.TypeCNAME] || t == rota.TypeCNAME {
			replaced = append(replaced, data)
		}
	}
	return replaced
}

// typeOfData returns the type of the record that has an address or the target of a CNAME.
func typeOfData(data string) rota.Type {
	switch {
	case isCNAMEData(data):
		return rota.TypeCNAME
	case strings.Contains(data, ":"):
		return rota.TypeAAAA
	}
	return rota.TypeA
}

// isCNAMEData tells the target of a CNAME from an address.
func isCNAMEData(data string) bool { return strings.HasSuffix(data, ".") }

func (j nameJudge) describeUnreadable(n NewName, fault *provider.Reason) string {
	return text.Clean(fmt.Sprintf("%s may be %s, because the publisher %s cannot read its records: %v",
		n.Name.Short(), n.describeUse(), j.o.Name, fault))
}

func (j nameJudge) describeForeign(n NewName, zone rota.Name, foreign []string) string {
	name := n.Name
	if isCNAMEData(foreign[0]) {
		return text.Clean(fmt.Sprintf("%s is in use: at the publisher %s, it is a CNAME to %s, which rota does not remove. "+
			"Replace the CNAME with a record for one of the name's endpoints, or delete the CNAME",
			name.Short(), j.o.Name, rota.Name(foreign[0]).Short()))
	}
	place := ""
	if j.o.NodeName != "" { // Only this node's plan has the name.
		place = " on the node " + j.o.NodeName
	}
	return text.Clean(fmt.Sprintf("%s is %s: at the publisher %s, it has records that are not among its endpoints (%s). "+
		"Delete these records, or hand the name over to rota with `rota import %s %s --publisher %s --reason TEXT`%s",
		name.Short(), n.describeUse(), j.o.Name, humanize.Listed(foreign),
		zone.Short(), text.ShellWord(name.Short()), text.ShellWord(j.o.Name), place))
}

func (j nameJudge) describeProxy(name rota.Name) string {
	return fmt.Sprintf("%s asks for Cloudflare's proxy, but the publisher %s would create it without the proxy, and so reveal "+
		"its addresses. Set `proxied: on` in the publisher. If other names must not be proxied, use `proxied: keep`, and give "+
		"this name a proxied record with one of its endpoints' addresses, in place of any other address or CNAME", name.Short(), j.o.Name)
}
