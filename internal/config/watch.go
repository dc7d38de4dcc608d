package config

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"maps"
	"slices"
	"time"
)

// Sources is what a configuration was made of: the files, secrets and zone files included, what they held, and which files its
// include patterns found. The zero value is made of nothing.
type Sources struct {
	digests   map[string][sha256.Size]byte
	versions  map[string]version // of these files before they were read, as far as they have one
	globs     map[string]matches
	variables []string // of the environment, each as variableText; no part of the fingerprint
}

// sum is one number for all of it.
type sum [sha256.Size]byte

// Fingerprint returns what tells these sources from others, in hexadecimal digits: other files, or other content.
func (s Sources) Fingerprint() string {
	now := s.seen()
	return hex.EncodeToString(now[:])
}

// seen returns the sum of what was read.
func (s Sources) seen() sum {
	return s.total(func(path string) [sha256.Size]byte { return s.digests[path] }, func(pattern string) matches { return s.globs[pattern] })
}

// look reads files for Watch, and remembers what they held.
type look struct {
	filesystem
	all   bool // read also those whose version is known
	known map[string]known
	hasher
}

func newLook(fsys filesystem) *look { return &look{filesystem: fsys, known: map[string]known{}} }

// known is what a file held when it had a version.
type known struct {
	version
	digest [sha256.Size]byte
}

// at returns the sum of what stands there at the moment.
func (l *look) at(s Sources) sum {
	return s.total(func(path string) [sha256.Size]byte { return l.digest(s, path) }, func(pattern string) matches {
		m, _ := match(l, pattern) // m holds the error, too
		return m
	})
}

func (l *look) digest(s Sources, path string) [sha256.Size]byte {
	v, unseen := l.version(path) // before the file is read: a change in between is seen at the next look
	if !l.all && unseen == nil {
		if k, ok := l.known[path]; ok && k.version == v {
			return k.digest
		}
		if was, ok := s.versions[path]; ok && was == v {
			return s.digests[path]
		}
	}
	delete(l.known, path)
	room := &textRoom{least: largeText}
	defer room.free()
	text, _, err := l.read(path, maxConfig, room)
	if err != nil {
		return sha256.Sum256([]byte("error: " + err.Error()))
	}
	k := known{v, l.sum(text)}
	if unseen == nil {
		l.known[path] = k
	}
	return k.digest
}

func (s Sources) total(digest func(string) [sha256.Size]byte, glob func(string) matches) sum {
	h := sha256.New()
	text := func(t string) {
		_ = binary.Write(h, binary.BigEndian, uint64(len(t)))
		h.Write([]byte(t))
	}
	for _, path := range slices.Sorted(maps.Keys(s.digests)) {
		text(path)
		d := digest(path)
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
				d := digest(path)
				h.Write(d[:])
			}
		}
	}
	return sum(h.Sum(nil))
}

// DefaultWatch is how often Watch looks when it is not told.
const DefaultWatch = 3 * time.Second

// readAll is at which look Watch reads all files: every twelfth.
const readAll = 12

// Watch looks at the files of the configuration in force, every so often, and calls changed when what they hold is no longer
// what was read. A change that leaves size and time of a file as they were is seen only at every twelfth look. A change is reported once, when two looks in a row have seen the same: a file that is
// being written is waited for. sources returns those of the configuration in force, so that Watch follows a reload, and whether a newer one was
// refused; after that it stays quiet until the files change again, be it back to what is in force. Watch returns when ctx ends.
func Watch(ctx context.Context, every time.Duration, sources func() (s Sources, refused bool), changed func()) error {
	return watch(ctx, cmp.Or(every, DefaultWatch), machine{}, sources, changed)
}

func watch(ctx context.Context, every time.Duration, fsys filesystem, sources func() (Sources, bool), changed func()) error {
	t := time.NewTicker(every)
	defer t.Stop()
	var last, told sum
	files := newLook(fsys)
	for n := 1; ; n++ {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-t.C:
		}
		s, refused := sources()
		files.all = n%readAll == 0
		now := files.at(s)
		news := now != s.seen() || refused
		if news && now == last && now != told {
			told = now
			changed()
		}
		if !news {
			told = sum{}
		}
		last = now
	}
}
