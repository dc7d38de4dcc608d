package source

import (
	"bufio"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"io/fs"
	"maps"
	"slices"
)

// Files is what a configuration was made of: the files, secrets and zone files included, what they held, and which files its
// include patterns found. The zero value is made of nothing.
type Files struct {
	digests  map[string]Digest
	versions map[string]Version // of these files before they were read, as far as they have one
	globs    map[string]matches
}

// Digest is a SHA-256.
type Digest [sha256.Size]byte

// DigestOf returns the digest of a text.
func DigestOf(text string) Digest {
	h := sha256.New()
	w := bufio.NewWriter(h) // to convert the text to bytes would copy all of it
	_, _ = w.WriteString(text)
	_ = w.Flush()
	return Digest(h.Sum(nil))
}

// Fingerprint returns what tells these sources from others, in hexadecimal digits: other files, or other content.
func (s Files) Fingerprint() string {
	now := s.seen()
	return hex.EncodeToString(now[:])
}

// seen returns the digest of what was read.
func (s Files) seen() Digest {
	return s.total(func(path string) Digest { return s.digests[path] }, func(pattern string) matches { return s.globs[pattern] })
}

func (s Files) total(content func(string) Digest, glob func(string) matches) Digest {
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
	return Digest(h.Sum(nil))
}

// Recorder reads files, and remembers what they held, so that Watch can see a change.
type Recorder struct {
	fsys  FS
	order []string
	seen  Files
}

// NewRecorder returns a recorder that has read nothing yet.
func NewRecorder(fsys FS) *Recorder {
	return &Recorder{fsys: fsys, seen: Files{
		digests: map[string]Digest{}, versions: map[string]Version{}, globs: map[string]matches{},
	}}
}

// Open reads a file within limit, and remembers what it held. Its results are those of FS.Read.
func (r *Recorder) Open(path string, limit int) (string, fs.FileMode, error) {
	v, unseen := r.fsys.Version(path)
	text, others, err := r.fsys.Read(path, limit)
	if err != nil {
		// The digest of an unreadable file is that of its error: Watch sees it come.
		r.Record(path, "error: "+err.Error())
		return "", 0, err
	}
	r.Record(path, text)
	if unseen == nil {
		r.seen.versions[path] = v
	}
	return text, others, nil
}

// Record remembers the text of a file that was read already.
func (r *Recorder) Record(path, text string) {
	if _, seen := r.seen.digests[path]; !seen {
		r.order = append(r.order, path)
	}
	r.seen.digests[path] = DigestOf(text)
}

// Glob returns the sorted paths that a pattern matches, and remembers them.
func (r *Recorder) Glob(pattern string) ([]string, error) {
	m, err := match(r.fsys, pattern)
	r.seen.globs[pattern] = m
	return m.paths, err
}

// Paths returns the files in the order of reading. The caller must not change them.
func (r *Recorder) Paths() []string { return r.order }

// Digest returns the digest of a file that was read.
func (r *Recorder) Digest(path string) Digest { return r.seen.digests[path] }

// Recorded returns all that was read.
func (r *Recorder) Recorded() Files { return r.seen }
