package config

import (
	"io/fs"
	"maps"
	"slices"
	"sync"

	"github.com/rota-dns/rota/internal/config/source"
)

// DraftSuffix ends the name of a draft. A node applies an edited file by itself, so an edit that is only to be tried needs another name.
// Patterns of files leave out names that end in .tmp.
const DraftSuffix = ".draft.tmp"

// LoadDraft reads the configuration as it would be if each draft had replaced its file. It returns the drafts that it found, also with an error.
// Load does not wait for it.
func (r *Reader) LoadDraft() (*Config, []string, error) {
	o := r.o.withDefaults()
	files := &withDrafts{FS: o.filesystem, found: map[string]bool{}}
	o.filesystem = files
	c, err := Load(r.path, o)
	return c, slices.Sorted(maps.Keys(files.found)), err
}

type withDrafts struct {
	source.FS

	mu    sync.Mutex // guards found
	found map[string]bool
}

func (d *withDrafts) Read(path string, limit int) (string, fs.FileMode, error) {
	if _, err := d.Version(path + DraftSuffix); err == nil {
		path += DraftSuffix
		d.mu.Lock()
		d.found[path] = true
		d.mu.Unlock()
	}
	return d.FS.Read(path, limit)
}
