package nameserver

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha1"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/miekg/dns"
	"golang.org/x/time/rate"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/text"
)

// An Updater brings updates into the State. Several goroutines call it.
type Updater interface {
	// Append appends the event, and waits until the Server answers from a State with it. After an error the event may still be applied.
	Append(ctx context.Context, u *state.Update) error
	// Spread waits until the other nodes that can be reached answer with all that this one has. An error means that the next leader may lack it.
	Spread(ctx context.Context) error
}

// UpdateRules say by zone who may change what.
type UpdateRules map[rota.Name][]rota.UpdateRule

// Updates carries out UPDATE messages (RFC 2136) for a Server.
type Updates struct {
	server   *Server
	rules    atomic.Pointer[UpdateRules]
	updater  atomic.Pointer[Updater]
	logLimit *rate.Limiter // not that of the Server, which clients without a key can use up
}

const (
	updateTimeout = 5 * time.Second // for the event; clients wait for ten seconds or more
	updateTries   = 10              // if the zone changes while prerequisites are judged
	updatePause   = 20 * time.Millisecond
	challengeTTL  = 5
)

func newUpdates(s *Server) *Updates {
	u := &Updates{server: s, logLimit: rate.NewLimiter(5, 200)}
	u.SetRules(nil)
	return u
}

// SetRules replaces the rules.
func (u *Updates) SetRules(rules UpdateRules) { u.rules.Store(&rules) }

// Use sets the Updater. It must be called before a Server with rules runs.
func (u *Updates) Use(updater Updater) { u.updater.Store(&updater) }

// respond is the part of the function respond for an UPDATE message whose signature is valid or missing. m is the reply so far.
func (u *Updates) respond(c *zoneIndex, packet []byte, q query, m *dns.Msg, from sender) ([]byte, outcome) {
	zone, key := nameAt(packet, headerSize), from.sig.keyName()
	v, request := c.views[zone], "UPDATE of "+zone.Short()
	switch {
	case q.qtype != dns.TypeSOA:
		return refusef(dns.RcodeFormatError, "its zone section has another type than SOA").pack(m, request)
	case key == "":
		return refusef(dns.RcodeRefused, "it is not signed with a TSIG key").pack(m, request)
	case v == nil || q.qclass != dns.ClassINET:
		return refusef(dns.RcodeNotAuth, "this node has no such zone").pack(m, request)
	}
	rules := (*u.rules.Load())[zone]
	if !slices.ContainsFunc(rules, func(r rota.UpdateRule) bool { return r.Key == key }) {
		return refusef(dns.RcodeRefused, "the zone has no update block with the key %s", key.Short()).pack(m, request)
	}
	may := func(k rota.Key) bool {
		return slices.ContainsFunc(rules, func(r rota.UpdateRule) bool { return r.Allows(key, k.Name, k.Type) })
	}
	// Nobody can change the MAC, unlike the id of the message. It is hashed, or readers of events could put the signed message together.
	hash := sha256.Sum256(from.sig.mac)
	update := state.Update{Zone: zone, UpdateID: state.UpdateID{Key: key, Signed: from.sig.signed, Hash: hex.EncodeToString(hash[:12])}}
	no := readUpdate(packet, q.header, &update)
	reply := func(rcode int) []byte {
		m.Rcode = rcode
		p, _ := packWithoutData(m)
		return from.sig.sign(p)
	}
	run := func(ctx context.Context, _ *Server, send sendFunc) outcome {
		_, repeated := u.server.source.Load().state.Updates().Result(update.UpdateID)
		if no == nil {
			no = u.carryOut(ctx, update, may)
		}
		what := outcome{view: v, update: true}
		if u.log(&update, no, from, repeated); no != nil {
			what.rcode = no.rcode
		}
		send(reply(what.rcode))
		return what
	}
	return nil, outcome{slow: &slowRequest{kind: slowUpdate, run: run, busy: func() []byte { return reply(dns.RcodeServerFailure) }}}
}

func (u *Updates) log(update *state.Update, no *refusal, from sender, repeated bool) {
	if !u.logLimit.Allow() {
		return
	}
	log := u.server.log.With("zone", update.Zone.Short(), "key", update.Key.Short(), "client", from.addr.Unmap())
	switch {
	case no != nil:
		log.Warn("update refused", "rcode", dns.RcodeToString[no.rcode], "why", no.why)
	case repeated:
		log.Info("an update came again, and was not applied again")
	default:
		log.Info("update confirmed", "changes", text.CleanReason("%s", strings.Join(update.Commands(), "; ")))
	}
}

// carryOut returns nil when the nodes answer with an update. A copy of a message gets the result of the first one, which the State has.
func (u *Updates) carryOut(ctx context.Context, update state.Update, may permission) *refusal {
	updater := *u.updater.Load()
	appending, cancel := context.WithTimeout(ctx, updateTimeout)
	defer cancel()
	for try := 0; ; try++ {
		now := u.server.source.Load()
		switch result, known := now.state.Updates().Result(update.UpdateID); {
		case known && result.Why != "":
			return &refusal{dns.StringToRcode[result.Rcode], result.Why}
		case known:
			if err := updater.Spread(ctx); err != nil {
				return refusef(dns.RcodeServerFailure, "it was applied, but the next leader may not know it: %v", err)
			}
			return nil
		case try == updateTries || appending.Err() != nil:
			return refusef(dns.RcodeServerFailure, "this node is behind the leader, or the zone changes too often for the prerequisites: try again")
		}
		checked, no := now.committed().checkUpdate(update, may)
		if no != nil {
			return no
		}
		if err := updater.Append(appending, checked); errors.Is(err, state.ErrSpecChanged) {
			select { // this node needs the newer State
			case <-appending.Done():
			case <-time.After(updatePause << try):
			}
		} else if err != nil {
			return refusef(dns.RcodeServerFailure, "%v", err)
		}
	}
}

// SetChallenge adds or deletes one value of an ACME challenge as an UPDATE message does, but needs no key and no rule.
func (u *Updates) SetChallenge(ctx context.Context, name rota.Name, value string, present bool) error {
	v := u.server.source.Load().index.view(name)
	if v == nil {
		return fmt.Errorf("%s is in no zone of dns.zones", name.Short())
	}
	if len(value) > math.MaxUint8 {
		return fmt.Errorf("the challenge for %s has %d bytes, want at most %d", name.Short(), len(value), math.MaxUint8)
	}
	r := updateRecord{rota.Key{Name: name, Type: rota.TypeTXT}, rawRecord{rtype: dns.TypeTXT, class: dns.ClassNONE, data: append([]byte{byte(len(value))}, value...)}}
	if present {
		r.class, r.ttl = dns.ClassINET, challengeTTL
	}
	update := state.Update{Zone: v.name, UpdateID: state.UpdateID{Signed: time.Now().Unix(), Hash: rand.Text()}}
	r.addAsChange(&update)
	if no := u.carryOut(ctx, update, rota.Key.IsChallenge); no != nil {
		return fmt.Errorf("update of %s: %s", v.name.Short(), no.why)
	}
	return nil
}

const maxUpdateRecords = 1000 // prerequisites and changes of a message

// updateRecord is a record of an UPDATE message.
type updateRecord struct {
	rota.Key
	rawRecord // with data as in state.UpdatedRecord
}

// readUpdate adds the prerequisites and changes of a message that readQuery has accepted to u, which has the zone. A change with state.TypeANY deletes a name.
func readUpdate(p []byte, h header, u *state.Update) *refusal {
	count := int(h.counts[1]) + int(h.counts[2])
	if count > maxUpdateRecords {
		return refusef(dns.RcodeRefused, "it has %d records: send at most %d in one message", count, maxUpdateRecords)
	}
	off, _ := skipName(p, headerSize, false)
	off += questionSize
	for i := range count {
		r, next, ok := readUpdateRecord(p, off)
		switch {
		case !ok:
		case !r.Name.In(u.Zone):
			return refusef(dns.RcodeNotZone, "%s is not in the zone", r.Name.Short())
		case i < int(h.counts[1]):
			ok = r.addAsPrerequisite(u)
		default:
			ok = r.addAsChange(u)
		}
		if off = next; !ok {
			return refusef(dns.RcodeFormatError, "its record %d is malformed", i+1)
		}
	}
	return nil
}

// addAsPrerequisite reports whether the record is one (RFC 2136 §3.2).
func (r updateRecord) addAsPrerequisite(u *state.Update) bool {
	if r.class != dns.ClassINET {
		u.Prerequisites = append(u.Prerequisites, state.Prerequisite{Key: r.Key, Absent: r.class == dns.ClassNONE})
		return r.ttl == 0 && len(r.data) == 0 && (r.class == dns.ClassANY || r.class == dns.ClassNONE)
	}
	i := slices.IndexFunc(u.Prerequisites, func(p state.Prerequisite) bool { return p.Key == r.Key && p.Data != nil })
	if i < 0 {
		i, u.Prerequisites = len(u.Prerequisites), append(u.Prerequisites, state.Prerequisite{Key: r.Key})
	}
	u.Prerequisites[i].Data = append(u.Prerequisites[i].Data, r.data)
	return r.ttl == 0 && r.hasValidData()
}

// addAsChange reports whether the record is one (RFC 2136 §3.4.1).
func (r updateRecord) addAsChange(u *state.Update) bool {
	c := state.UpdateChange{Key: r.Key, Data: r.data}
	switch {
	case r.class == dns.ClassINET && r.hasValidData():
		if c.Text = r.command("add"); r.ttl <= math.MaxInt32 { // otherwise it means 0 (RFC 2181 §8)
			c.TTL = r.ttl
		}
	case r.ttl != 0:
		return false
	case r.class == dns.ClassNONE && r.hasValidData(), r.class == dns.ClassANY && len(r.data) == 0 && (r.Type == state.TypeANY || ordinaryType(r.rtype)):
		c.Delete, c.Text = true, r.command("delete")
	default:
		return false
	}
	u.Changes = append(u.Changes, c)
	return true
}

func (r updateRecord) command(verb string) string {
	data := ""
	if rr, _, err := dns.UnpackRR(packRecord(r.Key, 0, r.data), 0); err == nil && len(r.data) > 0 {
		data = " " + strings.TrimPrefix(rr.String(), rr.Header().String())
	}
	return text.CleanReason("%s %s %s%s", verb, r.Name.Short(), dns.Type(r.Type), data)
}

func packRecord(k rota.Key, ttl uint32, data []byte) []byte {
	return slices.Concat(wireName(k.Name), uint16s(uint16(k.Type), dns.ClassINET, uint16(ttl>>16), uint16(ttl)), withLength(data))
}

// dataLayouts says for types with names how many octets are before these, how many names follow, and how many octets after them.
var dataLayouts = map[uint16]struct{ before, names, after int }{
	dns.TypeNS: {0, 1, 0}, dns.TypeCNAME: {0, 1, 0}, dns.TypePTR: {0, 1, 0}, dns.TypeMX: {2, 1, 0}, dns.TypeSRV: {6, 1, 0}, dns.TypeSOA: {0, 2, 20},
}

// readUpdateRecord returns a copy of the record at off. The library would accept data that ends early.
func readUpdateRecord(p []byte, off int) (r updateRecord, end int, ok bool) {
	end, r.rawRecord, ok = skipRecord(p, off)
	r.Key, r.data = rota.Key{Name: nameAt(p, off), Type: rota.Type(r.rtype)}, slices.Clone(r.data)
	if !ok || r.Name == "" {
		return r, end, false
	}
	layout, hasNames := dataLayouts[r.rtype]
	if !hasNames || len(r.data) <= layout.before {
		return r, end, !hasNames || len(r.data) == 0
	}
	off, r.data = end-len(r.data)+layout.before, r.data[:layout.before]
	for range layout.names {
		n := nameAt(p, off)
		if off, ok = skipName(p[:end], off, true); !ok || n == "" {
			return r, end, false
		}
		r.data = append(r.data, wireName(n)...)
	}
	r.data = append(r.data, p[off:end]...)
	return r, end, end-off == layout.after
}

// hasValidData checks the state.UpdatableTypes without names. One malformed record would make secondaries refuse all transfers of the zone.
func (r updateRecord) hasValidData() bool {
	d := r.data
	switch r.rtype {
	case dns.TypeA:
		return len(d) == 4
	case dns.TypeAAAA:
		return len(d) == 16
	case dns.TypeTXT:
		for len(d) > 0 && int(d[0])+1 < len(d) {
			d = d[int(d[0])+1:]
		}
		return len(d) > 0 && int(d[0])+1 == len(d)
	case dns.TypeCAA:
		return len(d) > 2 && 2+int(d[1]) <= len(d) && caaTag.Match(d[2:2+int(d[1])])
	case dns.TypeSSHFP:
		return len(d) > 2 && len(d)-2 == cmp.Or(fingerprintSizes[d[1]], len(d)-2)
	case dns.TypeTLSA, dns.TypeDHCID:
		return len(d) > 3
	}
	return len(d) > 0 && ordinaryType(r.rtype)
}

var (
	caaTag           = regexp.MustCompile(`^[a-zA-Z0-9]+$`)       // RFC 8659 §4.1
	fingerprintSizes = map[byte]int{1: sha1.Size, 2: sha256.Size} // RFC 4255, RFC 6594
)

// permission reports whether the sender of an update may change an RRset.
type permission func(rota.Key) bool

// checkUpdate returns the event for an update. It decides what needs the rules of this node or the records that are not from updates. state.State.Apply
// decides the rest.
func (s *source) checkUpdate(u state.Update, may permission) (*state.Update, *refusal) {
	others := liveNames{s.index.withoutUpdates(), s.state}
	asked := u.Changes
	u.Changes, u.Prerequisites = nil, slices.Clone(u.Prerequisites)
	for _, c := range asked {
		types, why := others.changedTypes(u.Zone, c, may)
		if why != "" {
			return nil, refusef(dns.RcodeRefused, "%s: %s", c.Text, why)
		}
		for _, c.Type = range types {
			u.Changes = append(u.Changes, c)
		}
	}
	for i := range u.Prerequisites {
		p := &u.Prerequisites[i]
		if data := others.dataOf(u.Zone, p.Key); len(data) > 0 {
			p.Others, p.Equal, u.Serial = true, p.Matches(data), s.state.ZoneSerial(u.Zone)
		}
	}
	return &u, nil
}

// changedTypes returns the types that a change is for, or why it is forbidden. l has no records of updates.
func (l liveNames) changedTypes(zone rota.Name, c state.UpdateChange, may permission) (types []rota.Type, why string) {
	concerns := func(t rota.Type) bool { return c.Type == t || c.Type == state.TypeANY }
	for _, t := range state.UpdatableTypes {
		if concerns(t) && may(rota.Key{Name: c.Name, Type: t}) {
			types = append(types, t)
		}
	}
	allowed, deletes := len(types) > 0, false
	for _, r := range l.state.Updates().At(zone, c.Name) {
		allowed = allowed && (!concerns(r.Type) || may(r.Key))
		deletes = deletes || c.Delete && c.Type == r.Type
	}
	switch {
	case !allowed:
		return nil, "the update block of the zone does not allow this for the key"
	case deletes: // also records that something else has hidden since
		return types, ""
	}
	return types, l.whyTaken(zone, c.Key)
}

// whyTaken says why an RRset cannot come from updates, if that is so. l has no records of updates.
func (l liveNames) whyTaken(zone rota.Name, k rota.Key) string {
	v := l.view(k.Name)
	if v == nil || v.name != zone || v.delegation(k.Name) != "" || v.moved(k.Name) != "" {
		return "the name belongs to another zone"
	}
	wholeName := k.Type == state.TypeANY || k.Type == rota.TypeCNAME
	has := func(d *node) bool {
		return d != nil && (wholeName && len(d.sets) > 0 || d.set(uint16(k.Type)) != nil || d.set(dns.TypeCNAME) != nil)
	}
	switch s, d := l.Service(k.Name), l.derivedAt(k.Name); {
	case serves(s) && (wholeName || replacedByService(s, uint16(k.Type))), d != nil && (wholeName || d.rtype() == uint16(k.Type)):
		return "a service has the name"
	case has(l.claimsAt(k.Name)):
		return "a registered host has the name"
	case has(v.nodes[k.Name]):
		return "the configuration has static records there"
	}
	return ""
}

// dataOf returns the data of an RRset as in state.UpdatedRecord, or for state.TypeANY of some records of the name. Wildcards do not match (RFC 2136 §1.1.3).
func (l liveNames) dataOf(zone rota.Name, k rota.Key) (data [][]byte) {
	a := lookup(l.withDoubts(nil), l.state, question{asked: k.Name.String(), name: k.Name, qtype: uint16(k.Type)}, func(uint64) uint64 { return 0 })
	if a.source != k.Name || a.zone.name != zone {
		return nil
	}
	if !a.aa {
		a.answer = a.authority // of a delegation
	}
	for _, rr := range a.answer {
		p, _ := (&dns.Msg{Answer: []dns.RR{rr}}).Pack() // an error leaves no record to read
		if r, _, ok := readUpdateRecord(p, headerSize); ok && r.Name == k.Name && (r.Type == k.Type || k.Type == state.TypeANY) {
			data = append(data, r.data)
		}
	}
	return data
}
