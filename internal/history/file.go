package history

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/files"
)

// The file has a line with its format, and then, compressed with gzip, a storedHead and a storedService for each service, as encoding/gob writes them.
// gob ignores unknown fields and leaves missing fields zero, so a new field needs no new format.
const fileFormat = "rota history 1\n"

// maxFile limits how many bytes of a file are read, without compression. A store with all limits reached has less.
const maxFile = 256 << 20

// maxAhead is how far the times in a file may be ahead of the clock.
const maxAhead = time.Hour

type storedHead struct {
	Until    uint32
	Running  series
	Observed series
	Vantages []storedVantage
	Services int
}

type storedVantage struct {
	Name          string
	States, Timed series
}

type storedService struct {
	Name      rota.Name
	States    series
	Endpoints []storedEndpoint
	Days      days
	Counted   uint32
	Up        bool
	Account   nameAccount
}

type storedEndpoint struct {
	Address  netip.Addr
	States   series
	Votes    []storedVote
	Answered series
	Account  endpointAccount
}

type storedVote struct {
	Vantage int // position in storedHead.Vantages
	States  series
	Since   uint32
	Now     rota.ProbeTime
	Minutes []rota.ProbeTime // empty: no pastTimes
	Hours   []rota.ProbeTime
}

// Edition returns a number that grows when a state changes.
func (s *Store) Edition() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.edition
}

// Save writes everything to a file. Other methods wait only while one service is encoded.
func (s *Store) Save(path string) error {
	var b bytes.Buffer
	if err := s.encode(&b); err != nil {
		return err
	}
	_, err := files.Write(path, &b)
	return err
}

func (s *Store) encode(to *bytes.Buffer) error {
	to.WriteString(fileFormat)
	z, err := gzip.NewWriterLevel(to, gzip.BestSpeed)
	if err != nil {
		return err
	}
	w := bufio.NewWriterSize(z, 64<<10)
	e := gob.NewEncoder(w)
	s.mu.Lock()
	names := s.serviceNames()
	head := storedHead{Until: s.clock(), Running: s.running, Observed: s.observed, Services: len(names)}
	position := map[*vantage]int{}
	for _, v := range s.vantages {
		position[v] = len(head.Vantages)
		head.Vantages = append(head.Vantages, storedVantage{v.name, v.states, v.timed})
	}
	err = e.Encode(&head)
	s.mu.Unlock()
	slices.Sort(names) // similar names tend to have similar pasts, which gzip finds only if they are close together
	for _, name := range names {
		if err != nil {
			return err
		}
		s.mu.Lock()
		err = e.Encode(s.stored(name, position))
		s.mu.Unlock()
	}
	return errors.Join(err, w.Flush(), z.Close())
}

// stored returns a service as it is written. The caller holds mu.
func (s *Store) stored(name rota.Name, position map[*vantage]int) *storedService {
	at := s.clock()
	x := s.service(name)
	if x == nil { // it was removed meanwhile
		return &storedService{Name: name}
	}
	if s.running.last() == Up {
		x.count(at)
	}
	out := &storedService{Name: name, States: x.states, Days: x.days, Counted: x.counted, Up: x.up, Account: x.account}
	for _, e := range x.endpoints {
		y := storedEndpoint{Address: e.address, States: e.states, Answered: e.answered, Account: e.account}
		for _, v := range e.votes {
			vantage, known := position[v.vantage]
			if !known { // a new vantage
				continue
			}
			z := storedVote{Vantage: vantage, States: v.states, Since: v.took.since, Now: v.took.now}
			if v.took.past != "" {
				past := v.took.past.decode()
				z.Minutes, z.Hours = past.minutes[:], past.hours[:]
			}
			y.Votes = append(y.Votes, z)
		}
		out.Endpoints = append(out.Endpoints, y)
	}
	return out
}

// Load replaces everything with the content of a file; without a file nothing changes. The time since the file was written is not recorded. If the
// file cannot be read, Load renames it to PATH.unreadable and returns the error. Call it before Resume.
func (s *Store) Load(path string) error {
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	read := New(s.now)
	if err == nil {
		err = errors.Join(read.decode(f), f.Close())
	}
	if err != nil {
		err = fmt.Errorf("%s cannot be read: %w", path, err)
		if renamed := os.Rename(path, path+".unreadable"); renamed != nil {
			return errors.Join(err, renamed)
		}
		return fmt.Errorf("%w; it is now %s.unreadable", err, path)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.until, s.running, s.vantages, s.services, s.counts = read.until, read.running, read.vantages, read.services, read.counts
	s.observed = read.observed
	return nil
}

func (s *Store) decode(from io.Reader) error {
	r := bufio.NewReader(from)
	format := make([]byte, len(fileFormat))
	if _, err := io.ReadFull(r, format); err != nil || string(format) != fileFormat {
		return fmt.Errorf("it does not begin with %q: another version of rota wrote it, or it is damaged", strings.TrimSpace(fileFormat))
	}
	z, err := gzip.NewReader(r)
	if err != nil {
		return err
	}
	content := bufio.NewReader(io.LimitReader(z, maxFile))
	d := gob.NewDecoder(content)
	var head storedHead
	if err := d.Decode(&head); err != nil {
		return err
	}
	if ahead := time.Unix(int64(head.Until), 0).Sub(s.now()); ahead > maxAhead {
		return fmt.Errorf("it was written %v in the future: the clock was or is wrong", ahead.Round(time.Second))
	}
	s.until, s.running = head.Until, head.Running
	s.observed = head.Observed
	vantages := make([]*vantage, len(head.Vantages))
	for i, v := range head.Vantages {
		vantages[i] = &vantage{v.Name, v.States, v.Timed}
		s.vantages[v.Name] = vantages[i]
	}
	for range head.Services {
		var x storedService
		if err := d.Decode(&x); err != nil {
			return err
		}
		if err := s.restore(x, vantages); err != nil {
			return err
		}
	}
	if _, err := content.ReadByte(); !errors.Is(err, io.EOF) { // at the end gzip compares its checksum
		return errors.Join(errors.New("it does not end where it should"), err)
	}
	s.running.set(s.until, None)
	s.observed.set(s.until, None)
	s.removeGone(0, false)
	return nil
}

func (s *Store) restore(x storedService, vantages []*vantage) error {
	out := &service{states: x.States, days: x.Days, counted: x.Counted, up: x.Up, account: x.Account}
	for _, e := range x.Endpoints {
		y := endpoint{address: e.Address, states: e.States, answered: e.Answered, account: e.Account}
		for _, v := range e.Votes {
			if v.Vantage < 0 || v.Vantage >= len(vantages) {
				return fmt.Errorf("a vote on %s/%v has no vantage", x.Name.Short(), e.Address)
			}
			z := vote{vantage: vantages[v.Vantage], states: v.States, took: times{since: v.Since, now: v.Now}}
			if len(v.Minutes) > 0 {
				var past pastTimes
				copy(past.minutes[:], v.Minutes)
				copy(past.hours[:], v.Hours)
				z.took.past = past.encode()
			}
			y.votes = append(y.votes, z)
		}
		out.endpoints = append(out.endpoints, y)
	}
	s.storeService(x.Name, out)
	return nil
}
