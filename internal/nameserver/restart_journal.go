package nameserver

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"hash/crc32"
	"io"
	"maps"
	"net/netip"
	"os"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/clients"
	"github.com/rota-dns/rota/internal/rota/dnssec"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/files"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// A journal is a file with the zones as they are served, for the next process. Its lines are:
//
//	journalHead as JSON       only the first
//	NAME <tab> storedName     as JSON; nothing if the name is gone. The last line of a name counts
//	INDEX CHECKSUM            after each change: the last event, and the CRC-32 of all lines before
//	local INDEX CHECKSUM      the same, if the node has decided alone since that event
const (
	journalFormat = 1 // grows only if an older version would give wrong answers
	journalEnd    = "%d %08x\n"
	journalLocal  = "local "
	journalSlack  = 1 << 20 // bytes; a journal is written anew when it has twice its first size and this much more
)

type journalHead struct {
	Format int           `json:"format"`
	Listen []string      `json:"listen"`
	Guards storedGuards  `json:"guards"`
	ECS    bool          `json:"ecs"`
	Places []byte        `json:"places"` // a clients.Map
	Zones  []wireRecords `json:"zones"`  // static records, SOA first

	Signed dnssec.SignedZones `json:"signed,omitempty"`

	Encrypted []Encrypted `json:"encrypted,omitempty"`

	HasPeers bool `json:"has_peers,omitempty"` // other nodes may decide while this node is down, so the next process has Doubts
}

type storedGuards struct {
	PerSecond int            `json:"per_second"`
	Slip      int            `json:"slip"`
	NoCookies bool           `json:"no_cookies"`
	Exempt    []netip.Prefix `json:"exempt"`
}

// Journal keeps a journal up to date. One goroutine uses it.
type Journal struct {
	Server *Server
	Path   string

	// What the file has.
	names       liveNames // zero: there is no file
	guards      Guards
	index       uint64
	sum         hash.Hash32
	size, limit int64
}

// Write stores what the server answers now, which is after the event with this index. Usually it appends the names that have changed, and does not wait for
// the disk. After an error it removes the file, which is outdated.
func (j *Journal) Write(index uint64) (err error) {
	was, now, guards := j.names, j.Server.gather(), j.Server.guards.Load().Guards
	switch {
	case was.state == nil || was.zones != now.zones || was.clients != now.clients || !reflect.DeepEqual(j.guards, guards) || j.size > j.limit,
		!signAlike(was.state, now.state), hasPeers(was.state) != hasPeers(now.state):
		err = j.writeAll(now, guards, index)
	case was.state != now.state || j.index != index:
		err = j.appendChanges(now, index)
	}
	j.names, j.guards, j.index = now, guards, index
	if err != nil {
		j.names = liveNames{}
		_ = os.Remove(j.Path) // there may be none
	}
	return err
}

func hasPeers(st *state.State) bool { return len(st.Members().Nodes()) > 1 }

func signAlike(a, b *state.State) bool {
	return slices.EqualFunc(a.Revision().Signed(), b.Revision().Signed(), func(a, b dnssec.SignedZone) bool { return a.Name == b.Name && a.SignsLike(&b) })
}

// gather returns the present data. It also replaces the prepared table by a gathered one, for which no change of an answer should wait.
func (s *Server) gather() liveNames {
	s.rebuild.Lock()
	defer s.rebuild.Unlock()
	now := *s.source.Load()
	now.prepared = now.prepared.gathered()
	s.source.Store(&now)
	return liveNames{now.index, now.state}
}

func (j *Journal) writeAll(now liveNames, guards Guards, index uint64) (err error) {
	head := journalHead{Format: journalFormat, Listen: j.Server.opts.Listen, Encrypted: j.Server.opts.Encrypted, Guards: storedGuards(guards), ECS: now.clients.ecs}
	head.Signed, head.HasPeers = now.state.Revision().Signed(), hasPeers(now.state)
	if head.Places, err = now.clients.places.MarshalBinary(); err != nil {
		return err
	}
	names := slices.Sorted(maps.Keys(now.views))
	for _, n := range names {
		v := now.views[n]
		head.Zones = append(head.Zones, append(wireRecords{&v.soa}, v.source.Records...))
	}
	for s := range now.state.ServiceList().All() {
		if serves(s) {
			names = append(names, s.Name)
		}
	}
	names = slices.Concat(names, namesIn(now.above), namesIn(now.claims), namesIn(now.derived))
	j.sum = crc32.NewIEEE()
	r, w := io.Pipe()
	done := make(chan struct{})
	go func() {
		defer close(done)
		err := json.NewEncoder(io.MultiWriter(w, j.sum)).Encode(head)
		if err == nil {
			err = j.writeNames(w, now, names, index)
		}
		w.CloseWithError(err)
	}()
	j.size, err = files.Write(j.Path, r)
	j.limit = 2*j.size + journalSlack
	r.Close()
	<-done
	return err
}

func namesIn[V any](m immutable.Map[rota.Name, V]) (names []rota.Name) {
	for n := range immutable.All(m) {
		names = append(names, n)
	}
	return names
}

func (j *Journal) appendChanges(now liveNames, index uint64) error {
	_, changed, selected := j.names.update(j.names.state, now.state)
	for n, v := range now.views {
		if now.serialOf(v) != j.names.serialOf(j.names.views[n]) {
			changed = append(changed, n)
		}
	}
	f, err := os.OpenFile(j.Path, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	if err = j.writeNames(f, now, append(changed, selected...), index); err == nil {
		j.size, err = f.Seek(0, io.SeekEnd)
	}
	return errors.Join(err, f.Close())
}

// writeNames writes one change.
func (j *Journal) writeNames(w io.Writer, now liveNames, names []rota.Name, index uint64) error {
	buffer := bufio.NewWriterSize(w, 32<<10) // Flush returns the errors of all writes
	out := io.MultiWriter(j.sum, buffer)
	encoder, steered := json.NewEncoder(out), map[state.Steering]*storedService{}
	slices.Sort(names)
	for _, n := range slices.Compact(names) {
		_, _ = io.WriteString(out, string(n)+"\t")
		if stored := now.store(n, steered); stored == nil {
			_, _ = io.WriteString(out, "\n")
		} else if err := encoder.Encode(stored); err != nil {
			return err
		}
	}
	end := journalEnd
	if now.state.IsLocal() {
		end = journalLocal + end
	}
	_, _ = fmt.Fprintf(out, end, index, j.sum.Sum32())
	return buffer.Flush()
}

// readJournal returns a server that answers from a journal. It refuses one that does not end with the event of this index: its addresses may be dead, and its
// serial lower than one that clients have seen.
func readJournal(text []byte, index uint64, keys PrivateKeys) (*Server, error) {
	end := bytes.LastIndexByte(bytes.TrimSuffix(text, []byte("\n")), '\n') + 1
	if strings.TrimPrefix(string(text[end:]), journalLocal) != fmt.Sprintf(journalEnd, index, crc32.ChecksumIEEE(text[:end])) {
		return nil, errors.New("the stored zones are damaged, or not those of the last event")
	}
	first, lines, _ := bytes.Cut(text, []byte("\n"))
	var head journalHead
	if err := json.Unmarshal(first, &head); err != nil || head.Format != journalFormat {
		return nil, errors.Join(errors.New("the stored zones have another format"), err)
	}
	c, err := head.zoneIndex()
	if err != nil {
		return nil, fmt.Errorf("stored zones: %w", err)
	}
	c.stored = &storedNames{text: make(map[rota.Name][]byte, bytes.Count(lines, []byte("\n")))}
	for line := range bytes.SplitSeq(lines, []byte("\n")) {
		if name, data, ok := bytes.Cut(line, []byte("\t")); ok {
			c.stored.text[rota.Name(name)] = data
		}
	}
	s := newServer(Options{Listen: head.Listen, Encrypted: head.Encrypted, Guards: Guards(head.Guards), PrivateKeys: keys}.withDefaults())
	s.signZones(c, c.stored, head.Signed)
	s.source.Store(&source{index: c, prepared: newPreparedTable(nil)})
	return s, nil
}

func (h *journalHead) zoneIndex() (*zoneIndex, error) {
	var zones []Zone
	for _, rrs := range h.Zones {
		z, err := rrs.zone()
		if err != nil {
			return nil, err
		}
		zones = append(zones, z)
	}
	c := newZoneIndex(indexZones(zones))
	for _, v := range c.views {
		v.counts = new(zoneCounts)
	}
	if h.HasPeers {
		c.doubts = new(Doubts)
	}
	c.clients = clientFinder{h.ECS, new(clients.Map)}
	return c, c.clients.places.UnmarshalBinary(h.Places)
}

// storedName has the results of nameData for a name that exists. Other versions read it: fields may be added, but must keep their meaning.
type storedName struct {
	Serial  uint32         `json:"serial,omitzero"` // at the apex
	Service *storedService `json:"service,omitzero"`
	Claims  []wireRecords  `json:"claims,omitzero"`
	Like    rota.Name      `json:"like,omitzero"` // as in updatedNames

	DerivedFrom rota.Name   `json:"derived_from,omitzero"`
	Address     wireRecords `json:"address,omitzero"`
	SRV         [][]string  `json:"srv,omitzero"` // by place
}

type storedService struct {
	TTL        uint32               `json:"ttl"`
	Policy     rota.Policy          `json:"policy,omitzero"`
	Derived    *rota.DerivedRecords `json:"derived,omitzero"`
	Unresolved bool                 `json:"unresolved,omitzero"`
	Answers    [][]storedRR         `json:"answers"`         // all that differ
	Places     []storedPlace        `json:"places,omitzero"` // nil: there is one answer
}

// storedPlace has indexes of storedService.Answers.
type storedPlace struct {
	Answer int `json:"answer,omitzero"`
	storedSpill
	Further []storedSpill `json:"further,omitzero"`
}

type storedSpill struct {
	SpillTo int `json:"spill_to,omitzero"`
	Percent int `json:"percent,omitzero"`
}

// storedRR is a selection.RR. The keys are short, because most of a journal consists of them.
type storedRR struct {
	Type     uint16     `json:"t"`
	Address  netip.Addr `json:"a,omitzero"`
	Target   rota.Name  `json:"n,omitzero"`
	Weight   uint64     `json:"w,omitzero"`
	Last     bool       `json:"last,omitzero"`
	Replaced bool       `json:"replaced,omitzero"` // see selection.RecordSet
	Site     uint16     `json:"s,omitzero"`
	Shift    uint8      `json:"shift,omitzero"`
}

// maxSteerings limits the memory for services that are steered alike, if few are.
const maxSteerings = 1000

// store returns what has to be stored for a name, or nil if it does not exist. steered keeps what services share that are steered alike.
func (l liveNames) store(n rota.Name, steered map[state.Steering]*storedService) *storedName {
	v, s := l.view(n), l.Service(n)
	if v == nil || !l.exists(v, n, s) {
		return nil
	}
	out := new(storedName)
	if n == v.name {
		out.Serial = l.serialOf(v)
	}
	if out.Like = l.updated.like[n]; serves(s) {
		steering, shares := l.state.Steering(s.Name)
		if out.Service = steered[steering]; out.Service == nil {
			out.Service = l.storeService(s)
		}
		if shares && len(steered) < maxSteerings {
			steered[steering] = out.Service
		}
	}
	if claims := l.claimsAt(n); claims != nil {
		for _, set := range claims.sets {
			out.Claims = append(out.Claims, set.rrs)
		}
	}
	switch d := l.derivedAt(n); {
	case d == nil:
	case d.address != nil:
		out.DerivedFrom, out.Address = d.service, d.address.rrs
	default:
		out.DerivedFrom = d.service
		of, places := l.Service(d.service), rota.Place(1)
		if placed(of) {
			places = l.state.Catalog().SiteMap().Places()
		}
		for p := range places {
			out.SRV = append(out.SRV, l.srvData(of, n, p))
		}
	}
	return out
}

func (l liveNames) storeService(s *rota.Service) *storedService {
	out := &storedService{TTL: s.TTL, Policy: s.Policy, Derived: s.Records, Unresolved: s.Unresolved()}
	if !placed(s) {
		out.add(l.Records(s.Name))
		return out
	}
	for p := range l.state.Catalog().SiteMap().Places() {
		place := storedPlace{Answer: out.add(l.RecordsFor(s.Name, p))}
		for i, to := range l.SpillsFor(s.Name, p) {
			if x := (storedSpill{out.add(to.Records), to.Percent}); i == 0 {
				place.storedSpill = x
			} else {
				place.Further = append(place.Further, x)
			}
		}
		out.Places = append(out.Places, place)
	}
	return out
}

// add returns the index of an answer, and adds it if it is new.
func (s *storedService) add(records selection.Records) int {
	var all []storedRR
	for _, set := range records {
		for i, rr := range slices.Concat(set.RRs, set.Replaced) {
			all = append(all, storedRR{uint16(set.Type), rr.Address, rr.Target, rr.Weight, rr.Last, i >= len(set.RRs), rr.Site, rr.Shift})
		}
	}
	if i := slices.IndexFunc(s.Answers, func(known []storedRR) bool { return slices.Equal(known, all) }); i >= 0 {
		return i
	}
	s.Answers = append(s.Answers, all)
	return len(s.Answers) - 1
}

// records is the reverse of add.
func (s *storedService) records(index int) (out selection.Records) {
	for _, x := range s.Answers[index] {
		if t := rota.Type(x.Type); len(out) == 0 || out[len(out)-1].Type != t {
			out = append(out, selection.RecordSet{Key: rota.Key{Type: t}})
		}
		set, rr := &out[len(out)-1], selection.RR{Address: x.Address, Target: x.Target, Weight: x.Weight, Last: x.Last, Site: x.Site, Shift: x.Shift}
		if x.Replaced {
			set.Replaced = append(set.Replaced, rr)
		} else {
			set.RRs = append(set.RRs, rr)
		}
	}
	return out
}

// storedNames is the nameData of a journal. A name is decoded when it is first asked for, so that a start takes little longer with many names.
type storedNames struct {
	text    map[rota.Name][]byte // JSON
	decoded sync.Map             // *storedName by rota.Name
}

var noName storedName

func (s *storedNames) get(n rota.Name) *storedName {
	text := s.text[n]
	if len(text) == 0 {
		return &noName
	}
	if known, ok := s.decoded.Load(n); ok {
		return known.(*storedName)
	}
	out := new(storedName)
	if err := json.Unmarshal(text, out); err != nil {
		panic(err) // the checksum was right, so this is a bug; Server.serve answers SERVFAIL
	}
	s.decoded.Store(n, out)
	return out
}

// Service returns as much of a service as lookup reads.
func (s *storedNames) Service(n rota.Name) *rota.Service {
	x := s.get(n).Service
	if x == nil {
		return nil
	}
	out := &rota.Service{Name: cmp.Or(s.get(n).Like, n), TTL: x.TTL, Policy: x.Policy, Records: x.Derived, Publish: []string{rota.Embedded}}
	if x.Unresolved {
		out.ByName = make([]rota.Endpoint, 1)
	}
	return out
}

func (s *storedNames) Records(n rota.Name) selection.Records { return s.get(n).Service.records(0) }

func (s *storedNames) RecordsFor(n rota.Name, p rota.Place) selection.Records {
	x := s.get(n).Service
	return x.records(x.Places[p].Answer)
}

func (s *storedNames) SpillsFor(n rota.Name, p rota.Place) (out []selection.Spilled) {
	x := s.get(n).Service
	if place := x.Places[p]; place.Percent > 0 {
		for _, to := range append([]storedSpill{place.storedSpill}, place.Further...) {
			out = append(out, selection.Spilled{Percent: to.Percent, Records: x.records(to.SpillTo)})
		}
	}
	return out
}

func (s *storedNames) exists(v *view, n rota.Name, _ *rota.Service) bool {
	return v.nodes[n] != nil || len(s.text[n]) > 0
}

func (s *storedNames) claimsAt(n rota.Name) *node {
	claims := s.get(n).Claims
	if claims == nil {
		return nil
	}
	out := &node{sets: make([]rrset, len(claims))}
	for i, rrs := range claims {
		for _, rr := range rrs {
			out.sets[i].add(rr)
		}
	}
	return out
}

func (s *storedNames) derivedAt(n rota.Name) *derivedName {
	switch x := s.get(n); {
	case x.DerivedFrom == "":
		return nil
	case x.Address == nil:
		return &derivedName{service: x.DerivedFrom}
	default:
		return &derivedName{x.DerivedFrom, &rrset{rrs: x.Address}}
	}
}

func (s *storedNames) srvData(_ *rota.Service, n rota.Name, p rota.Place) []string {
	return s.get(n).SRV[p]
}

func (s *storedNames) serialOf(v *view) uint32 { return s.get(v.name).Serial }

func (s *storedNames) answersOf(of *rota.Service) (all []selection.Records) {
	x := s.get(of.Name).Service
	for i := range x.Answers {
		all = append(all, x.records(i))
	}
	return all
}

func (s *storedNames) owners() (names []rota.Name) {
	for n, text := range s.text {
		if len(text) > len("{}") {
			names = append(names, n)
		}
	}
	return names
}
