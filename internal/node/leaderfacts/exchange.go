package leaderfacts

import (
	"bytes"
	"compress/flate"
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/reportwire"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
)

// Request says what a node has, so that the leader can leave that out.
type Request struct {
	Index    uint64              `json:"index"`              // of its state
	Records  map[string][]digest `json:"records,omitempty"`  // of each bucket, by publisher
	Opinions []digest            `json:"opinions,omitempty"` // of the lists of opinions
}

// Reply is the answer of the leader.
type Reply struct {
	// Message is a compressed message. It is encoded with gob, which carries every exported field, also those that
	// the API's JSON leaves out. A release ignores the fields that it does not know.
	Message []byte `json:"message"`
}

// message has the facts, with the long lists apart from them.
type message struct {
	Facts status.LeaderFacts // without the records of zones, and without the opinions of reports
	Needs uint64             // the last event that the facts presuppose

	Records map[string]recordChanges // by publisher
	Partial bool                     // further records differ, so the node must ask again

	Targets  reportwire.Fingerprint // of the table to which the opinions refer
	Lists    []digest               // of the opinions of each report
	Opinions map[digest]opinionList // the lists that the node lacks
}

const (
	// maxMessage limits a message after decompression.
	maxMessage = 256 << 20

	// mostTimes is the largest number of targets for which reports keep the durations of their probes. These change
	// all the time, so they would make a copy grow with the number of services.
	mostTimes = 4096
)

// compressors keeps the writers, because each needs about a megabyte.
var compressors = sync.Pool{New: func() any {
	w, _ := flate.NewWriter(nil, flate.BestSpeed) // the level is valid
	return w
}}

func (m *message) encode() (Reply, error) {
	var b bytes.Buffer
	w := compressors.Get().(*flate.Writer)
	defer compressors.Put(w)
	w.Reset(&b)
	err := gob.NewEncoder(w).Encode(m)
	err = errors.Join(err, w.Close())
	return Reply{Message: b.Bytes()}, err
}

func (r Reply) decode() (*message, error) {
	m := &message{}
	plain := io.LimitReader(flate.NewReader(bytes.NewReader(r.Message)), maxMessage)
	if err := gob.NewDecoder(plain).Decode(m); err != nil {
		return nil, fmt.Errorf("the reply of the leader cannot be read: %w", err)
	}
	return m, nil
}

// Server answers the requests of the other nodes while this node leads.
type Server struct {
	View    func() status.OwnView
	Records func(after uint64, limit int) []explain.Record

	mu       sync.Mutex // guards the fields below, which only save work
	table    *reportwire.Table
	records  map[string]*readRecords    // by publisher
	opinions map[string]*packedOpinions // by vantage
}

// Answer returns the facts, without what the request says that the node has.
func (s *Server) Answer(_ context.Context, q Request) (Reply, error) {
	v := s.View()
	facts := v.LeaderFacts()
	if facts == nil {
		return Reply{}, cluster.ErrNoLeader
	}
	m := s.messageOf(facts, v.State, q)
	m.Needs = lastDecision(s.Records(q.Index, 0), facts.Index)
	return m.encode()
}

// Forget frees what the server has kept to save work. Call it at the end of a term, because the records of 100,000
// services would otherwise stay in the memory of a follower.
func (s *Server) Forget() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.table, s.records, s.opinions = nil, nil, nil
}

// lastDecision returns the last event up to an index that may have changed an answer or a verdict, or 0. A standby under
// a Lease gets a new state only once a second, so it should not wait for other events.
func lastDecision(records []explain.Record, upTo uint64) uint64 {
	for _, r := range slices.Backward(records) {
		changesAnswers := len(r.Transitions)+r.Omitted.Transitions > 0
		if r.Event.Index <= upTo && (changesAnswers || isOrder(r) || r.Event.Kind == state.EventVerdicts) {
			return r.Event.Index
		}
	}
	return 0
}

func (s *Server) messageOf(facts *status.LeaderFacts, st *state.State, q Request) *message {
	s.mu.Lock()
	defer s.mu.Unlock()
	m := &message{Facts: *facts}
	s.addRecords(m, q)
	s.table = reportwire.TableOfSet(st.TargetSet(), s.table)
	s.addOpinions(m, q)
	return m
}

// addRecords moves the records out of the facts, and adds those that the node lacks.
func (s *Server) addRecords(m *message, q Request) {
	m.Records = map[string]recordChanges{}
	m.Facts.Publishers = slices.Clone(m.Facts.Publishers)
	kept := map[string]*readRecords{}
	room := recordsPerReply
	for i := range m.Facts.Publishers {
		p := &m.Facts.Publishers[i]
		read := readRecordsOf(p.Zones, s.records[p.Publisher])
		kept[p.Publisher] = read
		changes, isComplete := read.changesFor(q.Records[p.Publisher], &room)
		m.Records[p.Publisher] = changes
		m.Partial = m.Partial || !isComplete
		p.Zones = slices.Clone(p.Zones)
		for j := range p.Zones {
			p.Zones[j].Records = nil
		}
	}
	s.records = kept
}

// addOpinions moves the opinions out of the reports, and adds the lists that the node lacks.
func (s *Server) addOpinions(m *message, q Request) {
	m.Targets, m.Opinions = s.table.Fingerprint(), map[digest]opinionList{}
	reports := m.Facts.Reports
	m.Facts.Reports = nil
	kept := map[string]*packedOpinions{}
	for _, r := range reports {
		packed := packOpinions(r.Opinions, s.table, s.opinions[r.Vantage])
		kept[r.Vantage] = packed
		m.Lists = append(m.Lists, packed.digest)
		if !slices.Contains(q.Opinions, packed.digest) {
			m.Opinions[packed.digest] = packed.list
		}
		bare := *r
		bare.Opinions = nil
		if len(r.Times) > mostTimes || !packed.hasAll { // the times go by the positions of the opinions
			bare.Times = nil
		}
		m.Facts.Reports = append(m.Facts.Reports, &bare)
	}
	s.opinions = kept
}

// holdings has the long lists on a node that does not lead. They outlast a copy, so that the next reply is small.
type holdings struct {
	table    *reportwire.Table
	records  map[string]*heldRecords // by publisher; nil: the node has not asked yet
	opinions map[digest][]*rota.Opinion
}

func (h *holdings) request(st *state.State) Request {
	if h.records == nil {
		h.records = expectedRecords(st)
	}
	q := Request{Index: st.Index(), Records: map[string][]digest{}}
	for publisher, held := range h.records {
		q.Records[publisher] = held.digests
	}
	for d := range h.opinions {
		q.Opinions = append(q.Opinions, d)
	}
	return q
}

func (h *holdings) takeRecords(m *message) {
	next := map[string]*heldRecords{}
	for publisher, changes := range m.Records {
		next[publisher] = h.records[publisher].after(changes)
	}
	h.records = next
}

// errOtherTargets means that the checks have changed between the leader's reply and this node's state.
var errOtherTargets = errors.New("the leader has other checks than this node")

// complete puts the long lists back into the facts of a message, after takeRecords. The reports get the age that they
// had on the leader, because the clocks of two nodes may differ.
func (h *holdings) complete(m *message, st *state.State, now time.Time) (*status.LeaderFacts, error) {
	h.table = reportwire.TableOfSet(st.TargetSet(), h.table)
	if h.table.Fingerprint() != m.Targets {
		return nil, errOtherTargets
	}
	f := &m.Facts
	if len(m.Lists) != len(f.Reports) {
		return nil, errDamagedOpinions
	}
	lists := map[digest][]*rota.Opinion{}
	for i, r := range f.Reports {
		d := m.Lists[i]
		if _, isDone := lists[d]; !isDone {
			list, err := h.opinionsOf(d, m)
			if err != nil {
				return nil, err
			}
			lists[d] = list
		}
		r.Opinions = lists[d]
		if !r.At.IsZero() {
			r.At = now.Add(r.At.Sub(f.Now))
		}
	}
	h.opinions, f.Now = lists, now
	for _, p := range f.Publishers {
		h.records[p.Publisher].putInto(p.Zones)
	}
	return f, nil
}

func (h *holdings) opinionsOf(d digest, m *message) ([]*rota.Opinion, error) {
	if held, has := h.opinions[d]; has {
		return held, nil
	}
	return m.Opinions[d].unpack(h.table.Targets())
}
