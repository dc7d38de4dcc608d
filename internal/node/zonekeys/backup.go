package zonekeys

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/dnssec"
	"github.com/rota-dns/rota/internal/util/files"
)

// restoredFile in the data directory has the keys of a backup until the next start. Only the node writes KeysFile, so neither loses a key of the other.
const restoredFile = "dnssec-keys-restored.json"

// Backup returns the private keys of all zones in a data directory. It fails if one of the signing keys, which are given by their tags, is missing.
func Backup(dir string, signing map[rota.Name][]uint16) ([]byte, error) {
	s, err := Open(dir)
	if err != nil {
		return nil, err
	}
	for _, zone := range slices.Sorted(maps.Keys(signing)) {
		has := s.has(zone)
		lacks := func(tag uint16) bool {
			return !slices.ContainsFunc(has, func(k dnssec.PublicKey) bool { return k.Tag() == tag })
		}
		if slices.ContainsFunc(signing[zone], lacks) {
			return nil, fmt.Errorf("%s lacks a key of zone %s: see `rota dnssec status`, or run this on another node", s.path, zone.Short())
		}
	}
	return json.Marshal(s.onDisk())
}

// CheckReplaceable returns an error unless a file is a Backup whose keys a data directory has, as current or retired ones.
func CheckReplaceable(dir string, earlier []byte) error {
	saved, err := parseBackup(earlier)
	if err != nil {
		return fmt.Errorf("%w: name another file", err)
	}
	current, err := Open(dir)
	if err != nil {
		return err
	}
	retired, err := openFile(filepath.Join(dir, RetiredFile))
	if err != nil {
		return err
	}
	for _, zone := range slices.Sorted(maps.Keys(saved)) {
		for _, k := range saved[zone] {
			if !current.knows(k.public) && !retired.knows(k.public) {
				return fmt.Errorf("it has key %d of zone %s, which this node lacks: bring the key back with `rota dnssec restore`, or rename the file", k.public.Tag(), zone.Short())
			}
		}
	}
	return nil
}

// Restore leaves the keys of a Backup in a data directory, and returns their zones. The node may be running.
func Restore(dir string, backup []byte) ([]rota.Name, error) {
	keys, err := parseBackup(backup)
	if err != nil {
		return nil, err
	}
	waiting, err := readRestored(dir)
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	path := filepath.Join(dir, restoredFile)
	if err := lifecycle.WriteJSON(path, waiting.withOlder(keys)); err != nil {
		return nil, err
	}
	return slices.Sorted(maps.Keys(keys)), files.GiveToOwnerOfDir(path)
}

// IsBackup reports whether a text is from Backup.
func IsBackup(text []byte) bool {
	_, err := parseBackup(text)
	return err == nil
}

func parseBackup(text []byte) (keys keysByZone, _ error) {
	valid := json.Unmarshal(text, &keys) == nil && len(keys) > 0 // the error of a parser may repeat a part of a key
	for _, ofZone := range keys {
		valid = valid && len(ofZone) > 0 && !slices.ContainsFunc(ofZone, func(k key) bool { return k.signer == nil })
	}
	if !valid {
		return nil, errors.New("it is damaged, or not from `rota dnssec save`")
	}
	return keys, nil
}

func readRestored(dir string) (keys keysByZone, _ error) {
	path := filepath.Join(dir, restoredFile)
	text, err := os.ReadFile(path)
	if err == nil {
		keys, err = parseBackup(text)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s cannot be used; delete it, and restore the keys again: %w", path, err)
	}
	return keys, nil
}

// withOlder returns the keys with those that only others have. The newest of a zone stays the last.
func (all keysByZone) withOlder(others keysByZone) keysByZone {
	out := keysByZone{}
	maps.Copy(out, all)
	for zone, keys := range others {
		known := func(k key) bool { return slices.ContainsFunc(all[zone], k.equal) }
		out[zone] = append(slices.DeleteFunc(slices.Clone(keys), known), all[zone]...)
	}
	return out
}

// takeRestored adds what Restore has left, before the store is used.
func (s *Store) takeRestored() error {
	dir := filepath.Dir(s.path)
	restored, err := readRestored(dir)
	if err := errors.Join(err, s.noteRestored(restored)); err != nil || restored == nil {
		return err
	}
	for _, keys := range restored {
		for _, k := range keys {
			s.learn(k)
		}
	}
	s.stored.Store(new(s.onDisk().withOlder(restored)))
	if err := s.write(s.onDisk(), nil); err != nil {
		return err
	}
	return os.Remove(filepath.Join(dir, restoredFile))
}
