package source

import (
	"cmp"
	"context"
	"time"
)

// poller reads files for Watch, and remembers what they held.
type poller struct {
	FS
	all   bool // read also those whose version is known
	known map[string]known
}

func newPoller(fsys FS) *poller { return &poller{FS: fsys, known: map[string]known{}} }

// known is what a file held when it had a version.
type known struct {
	Version
	digest Digest
}

// poll returns the digest of what the files hold now.
func (p *poller) poll(s Files) Digest {
	return s.total(func(path string) Digest { return p.digest(s, path) }, func(pattern string) matches {
		m, _ := match(p, pattern) // m holds the error, too
		return m
	})
}

func (p *poller) digest(s Files, path string) Digest {
	v, unseen := p.Version(path) // before the file is read: a change in between is seen at the next poll
	if !p.all && unseen == nil {
		if k, ok := p.known[path]; ok && k.Version == v {
			return k.digest
		}
		if was, ok := s.versions[path]; ok && was == v {
			return s.digests[path]
		}
	}
	delete(p.known, path)
	text, _, err := p.Read(path, MaxSize)
	if err != nil {
		return DigestOf("error: " + err.Error())
	}
	k := known{v, DigestOf(text)}
	if unseen == nil {
		p.known[path] = k
	}
	return k.digest
}

// defaultInterval is how often Watch looks when it is not told.
const defaultInterval = 3 * time.Second

// readAll is at which poll Watch reads all files: every twelfth.
const readAll = 12

// Watch looks at the files of the configuration in force, every so often, and calls changed when what they hold is no longer
// what was read. A change that leaves size and time of a file as they were is seen only at every twelfth poll. A change is reported once, when two polls in a row have seen the same: a file that is
// being written is waited for. sources returns those of the configuration in force, so that Watch follows a reload, and whether a newer one was
// refused; after that it stays quiet until the files change again, be it back to what is in force. Watch returns when ctx ends.
func Watch(ctx context.Context, every time.Duration, fsys FS, sources func() (s Files, refused bool), changed func()) error {
	t := time.NewTicker(cmp.Or(every, defaultInterval))
	defer t.Stop()
	var last, told Digest
	files := newPoller(fsys)
	for n := 1; ; n++ {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-t.C:
		}
		s, refused := sources()
		files.all = n%readAll == 0
		now := files.poll(s)
		news := now != s.seen() || refused
		if news && now == last && now != told {
			told = now
			changed()
		}
		if !news {
			told = Digest{}
		}
		last = now
	}
}
