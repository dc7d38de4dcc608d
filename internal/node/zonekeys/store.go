package zonekeys

import (
	"cmp"
	"crypto"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node/damaged"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/dnssec"
	"github.com/rota-dns/rota/internal/rota/state"
)

// KeysFile in the data directory has the private keys of all zones.
const KeysFile = "dnssec-keys.json"

// RetiredFile beside it has the keys that sign no more. Only a person uses them again or deletes them.
const RetiredFile = "dnssec-keys-retired.json"

// Store has the private keys of a node.
type Store struct {
	path       string
	restoredAt map[string]time.Time                    // as in RestoreTimesFile; it does not change
	known      sync.Map                                // key by dnssec.PublicKey.Key; retired ones stay, since a frozen node still signs with them
	sources    sync.Map                                // as in Sources
	held       atomic.Pointer[map[rota.Name]time.Time] // see heldSince
	configured atomic.Pointer[config.DNS]              // nil: none
	failed     atomic.Pointer[error]                   // of the last write; nil: none

	stored atomic.Pointer[keysByZone] // as in the file
	mu     sync.Mutex                 // held while the file is written
}

// keysByZone has the newest key of a zone last.
type keysByZone map[rota.Name][]key

var errDamaged = errors.New("the file is damaged")

// OpenForNode is Open for the node that owns the directory.
func OpenForNode(dir string, log *slog.Logger) (*Store, error) {
	s, err := openOrRename(dir, log)
	if err != nil {
		return nil, err
	}
	return s, s.takeRestored()
}

// openOrRename renames a damaged file: other nodes have the keys, and other zones and publishers need none.
func openOrRename(dir string, log *slog.Logger) (*Store, error) {
	s, err := Open(dir)
	if !errors.Is(err, errDamaged) {
		return s, err
	}
	kept, failed := damaged.Keep(filepath.Join(dir, KeysFile))
	if failed != nil {
		return nil, errors.Join(err, failed)
	}
	log.Error("this node needs its DNSSEC keys again, from other nodes or from dnssec.key", "renamed_to", kept, "err", err)
	return Open(dir)
}

// Open reads the keys of a data directory.
func Open(dir string) (*Store, error) { return openFile(filepath.Join(dir, KeysFile)) }

func openFile(path string) (*Store, error) {
	s := &Store{path: path}
	s.stored.Store(new(keysByZone))
	if err := lifecycle.ReadJSON(s.path, s.stored.Load()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		if !errors.As(err, new(*fs.PathError)) {
			err = errDamaged // the error of a parser may repeat a part of a key
		}
		return nil, fmt.Errorf("the DNSSEC keys in %s cannot be read: %w", s.path, err)
	}
	for _, keys := range s.onDisk() {
		for _, k := range keys {
			s.learn(k)
		}
	}
	return s, nil
}

func (s *Store) onDisk() keysByZone { return *s.stored.Load() }

func (s *Store) learn(k key) { s.known.LoadOrStore(k.public.Key, k) }

func (s *Store) find(public string) (key, bool) {
	found, _ := s.known.Load(public)
	k, ok := found.(key)
	return k, ok
}

func (s *Store) knows(public dnssec.PublicKey) bool {
	_, ok := s.find(public.Key)
	return ok
}

// Signer returns the private key for the key field of a DNSKEY record, or nil. It never waits for the disk.
func (s *Store) Signer(public []byte) crypto.Signer {
	k, _ := s.find(base64.StdEncoding.EncodeToString(public))
	return k.signer
}

// Configure adds the keys of a configuration. They are stored when the state has them. d may be nil.
func (s *Store) Configure(d *config.DNS) {
	s.configured.Store(d)
	for _, z := range cmp.Or(d, new(config.DNS)).Zones {
		if z.DNSSEC == nil {
			continue
		}
		if k, err := keyOf(z.DNSSEC.Signer()); err == nil {
			s.learnFrom(z.DNSSEC.Key.Source(), k)
		}
	}
}

// readMissing looks on this machine for the keys of a zone that the node lacks, and reports whether it lacked any.
func (s *Store) readMissing(z dnssec.SignedZone) (lacked bool) {
	for _, public := range z.PublicKeys() {
		if !s.knows(public) {
			s.readSource(public.Key)
			s.readBeside(z.Name, public.DS(z.Name))
			lacked = true
		}
	}
	return lacked
}

// readBeside looks for the key of a DS record in the directory of the configured one. A rollover needs two, and replicas under a Lease cannot ask each other.
func (s *Store) readBeside(zone rota.Name, ds dnssec.DS) (found []dnssec.PublicKey) {
	zones := cmp.Or(s.configured.Load(), new(config.DNS)).Zones
	i := slices.IndexFunc(zones, func(z config.Zone) bool { return z.Name == zone && z.DNSSEC != nil })
	if i < 0 {
		return nil
	}
	path, isFile := strings.CutPrefix(zones[i].DNSSEC.Key.Source(), "file:")
	if !isFile {
		return nil
	}
	name := fileName(zone, ds) + ".private"
	for _, name := range []string{name, strings.ReplaceAll(name, "+", "_")} { // a Secret of Kubernetes has no names with "+"
		if k, ok := s.read("file:" + filepath.Join(filepath.Dir(path), name)); ok {
			found = append(found, k.public)
		}
	}
	return found
}

// namedBy returns the keys on the disk and beside the configured one for which the parent has a DS record.
func (s *Store) namedBy(zone rota.Name, p dnssec.ParentView) []dnssec.PublicKey {
	keys := s.has(zone)
	for _, server := range p.Servers {
		for _, ds := range server.DS {
			keys = append(keys, s.readBeside(zone, ds)...)
		}
	}
	return slices.DeleteFunc(keys, func(k dnssec.PublicKey) bool { return !p.Names(zone, k) })
}

// has returns the keys of a zone that are on the disk, the newest last.
func (s *Store) has(zone rota.Name) (out []dnssec.PublicKey) {
	for _, k := range s.onDisk()[zone] {
		out = append(out, k.public)
	}
	return out
}

// Zones returns the zones of a node's file with their stored keys. d may be nil.
func (s *Store) Zones(node string, d *config.DNS) state.NodeZones {
	out := state.NodeZones{Node: node, Keys: map[rota.Name][]dnssec.PublicKey{}}
	if d != nil {
		out.Zones = d.Packed
	}
	for _, z := range out.Zones {
		if keys := s.has(z.Name); keys != nil {
			out.Keys[z.Name] = keys
		}
	}
	return out
}

// Answered returns the state for the name server of a node: see State.SignedByFile.
func (s *Store) Answered(node string, st *state.State) *state.State {
	return st.SignedByFile(s.Zones(node, s.configured.Load()), time.Now())
}

// save stores the known keys of zones, and moves those that have retired since before to RetiredFile.
func (s *Store) save(before, zones dnssec.SignedZones, served state.SharedZones) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	next, retired := keysByZone{}, keysByZone{}
	maps.Copy(next, s.onDisk())
	for _, z := range zones {
		for _, public := range z.PublicKeys() {
			if k, ok := s.find(public.Key); ok && !slices.ContainsFunc(next[z.Name], k.equal) {
				next[z.Name] = append(slices.Clip(next[z.Name]), k)
			}
		}
	}
	for _, was := range before {
		z := zones.Zone(was.Name)
		removed := z == nil && was.Removing && slices.ContainsFunc(served, func(v state.SharedZone) bool { return v.Name == was.Name })
		if len(z.Signing()) == 0 && !removed {
			continue // the state has lost the whole zone, for example by a wrong file, and the parent may still have its DS
		}
		for _, k := range next[was.Name] {
			if slices.Contains(was.PublicKeys(), k.public) && !slices.Contains(z.PublicKeys(), k.public) {
				next[was.Name], retired[was.Name] = slices.DeleteFunc(slices.Clone(next[was.Name]), k.equal), append(retired[was.Name], k)
			}
		}
	}
	maps.DeleteFunc(next, func(_ rota.Name, keys []key) bool { return len(keys) == 0 })
	if !maps.EqualFunc(next, s.onDisk(), func(a, b []key) bool { return slices.EqualFunc(a, b, key.equal) }) {
		if err := s.write(next, retired); err != nil {
			err = fmt.Errorf("the DNSSEC keys cannot be stored in %s: %w", s.path, err)
			s.failed.Store(&err)
			return err
		}
	}
	s.stored.Store(&next)
	s.failed.Store(nil)
	return nil
}

// write replaces the file. Retired keys are stored first, so that a crash loses none.
func (s *Store) write(keys, retired keysByZone) error {
	dir := filepath.Dir(s.path)
	if len(retired) > 0 {
		old, err := openFile(filepath.Join(dir, RetiredFile))
		if err != nil {
			return err
		}
		for zone, earlier := range old.onDisk() {
			again := func(k key) bool { return slices.ContainsFunc(retired[zone], k.equal) }
			retired[zone] = append(slices.DeleteFunc(earlier, again), retired[zone]...)
		}
		if err := old.write(retired, nil); err != nil {
			return err
		}
	}
	return lifecycle.WriteJSON(s.path, keys)
}

func (k key) equal(o key) bool { return k.public == o.public }

// Missing returns an error if the node lacks a key without which it must not answer.
func (s *Store) Missing(st *state.State) error {
	for _, z := range st.Revision().Signed() {
		if _, missing := z.OnNode(s.knows); len(missing) > 0 {
			return fmt.Errorf("zone %s gets SERVFAIL, because this node lacks its DNSSEC key %d: start a node that has it, or write its file at dnssec.key",
				z.Name.Short(), missing[0].Tag())
		}
	}
	return nil
}

// usualHold is no trouble: each new zone is held until its parent has answered.
const usualHold = 10 * time.Second

// heldSince returns the earliest time that this process knows of each hold of transfers. The time in the state moves with each event, such as the daily renewal.
func (s *Store) heldSince(st *state.State) map[rota.Name]time.Time {
	out := map[rota.Name]time.Time{}
	before := *cmp.Or(s.held.Load(), &out)
	for _, z := range st.Revision().Signed() {
		if z.HoldsTransfers() {
			out[z.Name] = cmp.Or(before[z.Name], z.At)
		}
	}
	s.held.Store(&out)
	return out
}

// Troubles returns what is wrong with the keys for a state.
func (s *Store) Troubles(st *state.State) []rota.Trouble {
	out := rota.TroublesOf(rota.TroubleDNSSECKeyMissing, s.Missing(st))
	since := s.heldSince(st)
	for _, z := range st.Revision().Signed() {
		if static, _ := st.Revision().Zones().Zone(z.Name); static.Transferred && z.HoldsTransfers() && (z.DSTTL > 0 || time.Since(since[z.Name]) > usualHold) {
			out = append(out, rota.Trouble{
				Kind: rota.TroubleTransfersHeld, Subject: z.Name.Short(),
				Concerns: &rota.Concerned{Publisher: rota.Embedded, Zones: []rota.Name{z.Name}},
				Cause:    fmt.Sprintf("the secondaries of zone %s get no changes, because resolvers may expect a DNSSEC key that rota lacks", z.Name.Short()),
				Advice:   "see `rota dnssec status`",
			})
		}
	}
	if err := s.failed.Load(); err != nil {
		out = append(out, rota.TroublesOf(rota.TroubleDNSSECKeyFile, *err)...)
	}
	return out
}
