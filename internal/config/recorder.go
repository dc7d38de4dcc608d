package config

import (
	"bufio"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"io/fs"
	"maps"
	"slices"
)

// Sources is what a configuration was made of: the files, secrets and zone files included, what they held, and which files its
// include patterns found. The zero value is made of nothing.
type Sources struct {
	digests  map[string]digest
	versions map[string]version // of these files before they were read, as far as they have one
	globs    map[string]matches
}

// digest is a SHA-256.
type digest [sha256.Size]byte

func digestOf(text string) digest {
	h := sha256.New()
	w := bufio.NewWriter(h) // to convert the text to bytes would copy all of it
	_, _ = w.WriteString(text)
	_ = w.Flush()
	return digest(h.Sum(nil))
}

// Fingerprint returns what tells these sources from others, in hexadecimal digits: other files, or other content.
func (s Sources) Fingerprint() string {
	now := s.seen()
	return hex.EncodeToString(now[:])
}

// seen returns the digest of what was read.
func (s Sources) seen() digest {
	return s.total(func(path string) digest { return s.digests[path] }, func(pattern string) matches { return s.globs[pattern] })
}

func (s Sources) total(content func(string) digest, glob func(string) matches) digest {
	h := sha256.New()
	text := func(t string) {
		_ = binary.Write(h, binary.BigEndian, uint64(len(t)))
		h.Write([]byte(t))
	}
	for _, path := range slices.Sorted(maps.Keys(s.digests)) {
		text(path)
		d := content(path)
		h.Write(d[:])
	}
	for _, pattern := range slices.Sorted(maps.Keys(s.globs)) {
		text(pattern)
		m := glob(pattern)
		if m.trouble != "" { // only then, so that the fingerprint of what could be read stays the same in every version
			text(m.trouble)
		}
		for _, path := range m.paths {
			text(path)
			if _, known := s.digests[path]; !known { // it came since, and may have been refused: what it holds then counts, too
				d := content(path)
				h.Write(d[:])
			}
		}
	}
	return digest(h.Sum(nil))
}

// recorder reads files, and remembers what they held, so that Watch can see a change.
type recorder struct {
	fsys  filesystem
	order []string
	seen  Sources
}

// newRecorder returns a recorder that has read nothing yet.
func newRecorder(fsys filesystem) *recorder {
	return &recorder{fsys: fsys, seen: Sources{
		digests: map[string]digest{}, versions: map[string]version{}, globs: map[string]matches{},
	}}
}

// open reads a file within limit, and remembers what it held. Its results are those of reading the file system.
func (r *recorder) open(path string, limit int) (string, fs.FileMode, error) {
	v, unseen := r.fsys.version(path)
	text, others, err := r.fsys.read(path, limit)
	if err != nil {
		// The digest of an unreadable file is that of its error: Watch sees it come.
		r.record(path, "error: "+err.Error())
		return "", 0, err
	}
	r.record(path, text)
	if unseen == nil {
		r.seen.versions[path] = v
	}
	return text, others, nil
}

// record remembers the text of a file that was read already.
func (r *recorder) record(path, text string) {
	if _, seen := r.seen.digests[path]; !seen {
		r.order = append(r.order, path)
	}
	r.seen.digests[path] = digestOf(text)
}

// glob returns the sorted paths that a pattern matches, and remembers them.
func (r *recorder) glob(pattern string) ([]string, error) {
	m, err := match(r.fsys, pattern)
	r.seen.globs[pattern] = m
	return m.paths, err
}

// paths returns the files in the order of reading. The caller must not change them.
func (r *recorder) paths() []string { return r.order }

// digest returns the digest of a file that was read.
func (r *recorder) digest(path string) digest { return r.seen.digests[path] }

// recorded returns all that was read.
func (r *recorder) recorded() Sources { return r.seen }
