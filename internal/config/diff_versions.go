package config

import (
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/config/source"
	"github.com/rota-dns/rota/internal/config/syntax"
)

// VersionReader reads versions of one configuration that lie in different places, such as two checkouts. Relative
// paths stay relative to the folder of the first file, so that the place makes no difference. For the same reason, it
// builds the services that two versions share only once. It reads no secrets, and its results are only for comparing.
type VersionReader struct {
	Options Options
	last    *reloadCache

	lacksNodeFile bool // in some version, so the others are read without it too
}

// Version is one version of a configuration. Its Config.Files has only the other files, with absolute paths, and the
// patterns that found no file.
type Version struct {
	*Config
	path    string
	text    []byte
	folder  *inFolder
	named   []string // files whose content the configuration uses
	missing []string // patterns of includes that do not exist
}

// Parse is the function Parse for one version. An include may be missing, because NodeFile is not in git.
func (r *VersionReader) Parse(path string, text []byte) (*Version, error) {
	whole, err := filepath.Abs(path)
	if err != nil {
		return nil, err
	}
	o := r.Options.withDefaults()
	o.NoSecrets, o.standIn = true, standIn
	v := &Version{path: path, text: text}
	v.folder = &inFolder{FS: o.filesystem, first: whole, name: "the configuration" + filepath.Ext(path), hidesNodeFile: r.lacksNodeFile}

	moved := o
	moved.filesystem, moved.relativePaths = v.folder, true
	moved.noteFile = func(path string) { v.named = append(v.named, path) }
	moved.standIn = func(root *syntax.Node, pattern string) string {
		v.missing = append(v.missing, pattern)
		return standIn(root, pattern)
	}
	c, next, err := read(v.folder.name, moved, cmp.Or(r.last, &reloadCache{}), func(in *input) (string, error) {
		in.Record(v.folder.name, string(text))
		return string(text), nil
	})
	if err != nil {
		_, withRealPaths := Parse(path, text, o)
		return nil, errors.Join(cmp.Or(withRealPaths, err), v.noteOnMissing())
	}
	r.last, v.Config = next, c
	r.lacksNodeFile = r.lacksNodeFile || slices.ContainsFunc(v.missing, isNodeFile)
	c.Files = c.Files[1:]
	for i, name := range c.Files {
		c.Files[i] = v.folder.place().Path(name)
	}
	c.Files = append(c.Files, v.folder.unmatched...)
	return v, nil
}

// Align returns a version that was read first as it must be compared with the later versions.
func (r *VersionReader) Align(v *Version) (*Version, error) {
	if r.lacksNodeFile && slices.ContainsFunc(v.Files, isNodeFile) {
		return r.Parse(v.path, v.text)
	}
	return v, nil
}

func isNodeFile(path string) bool { return filepath.Base(path) == NodeFile }

func (in *input) noteFile(path string) {
	if in.o.noteFile != nil {
		in.o.noteFile(path)
	}
}

// standIn returns the text that replaces a missing include. The keys of a cluster are valid only with the election,
// which `rota cluster bootstrap` has moved to NodeFile.
func standIn(root *syntax.Node, pattern string) string {
	if isNodeFile(pattern) && !root.Get("cluster").Has("election") {
		return string(NodeKeys{KeyElection: {Raft}}.Text())
	}
	return "{}"
}

// noteOnMissing explains that an error may follow from missing includes. It returns nil if there are none.
func (v *Version) noteOnMissing() error {
	if len(v.missing) == 0 {
		return nil
	}
	return fmt.Errorf("%s was read without these includes, which do not exist here: %s",
		v.path, strings.Join(sortedUnion(v.missing, nil), ", "))
}

// inFolder is a file system whose working directory is the folder of the first file of a configuration.
type inFolder struct {
	source.FS
	first string // absolute
	name  string // by which the first file is known

	hidesNodeFile bool
	unmatched     []string // the patterns that found no file, made absolute
}

func (f *inFolder) place() syntax.Place { return syntax.Place{File: &syntax.File{Name: f.first}} }

func (f *inFolder) Read(path string, limit int) (string, fs.FileMode, error) {
	return f.FS.Read(f.place().Path(path), limit)
}

func (f *inFolder) Version(path string) (source.Version, error) {
	return f.FS.Version(f.place().Path(path))
}

func (f *inFolder) Glob(pattern string) ([]string, error) {
	if f.hidesNodeFile && isNodeFile(pattern) && !syntax.HasWildcard(pattern) {
		return nil, nil
	}
	paths, err := f.FS.Glob(f.place().Pattern(pattern))
	if err == nil && len(paths) == 0 && syntax.HasWildcard(pattern) {
		f.unmatched = append(f.unmatched, f.place().Pattern(pattern))
	}
	for i, path := range paths {
		if path == f.first {
			paths[i] = f.name
		} else if !filepath.IsAbs(pattern) {
			paths[i], _ = filepath.Rel(filepath.Dir(f.first), path) // both are absolute
		}
	}
	return paths, err
}

// TextDigest returns what Config.TextDigest would be for a file, also if the file has errors.
func TextDigest(path string, text []byte) string {
	b := newBuilder(Options{}, &reloadCache{})
	b.Record(path, string(text))
	b.parser.Load(path, string(text))
	return b.textDigest()
}

// textDigest covers the files that were read so far, without their paths.
func (b *builder) textDigest() string {
	var all []byte
	for _, path := range b.Paths() {
		digest := b.Digest(path)
		all = append(all, digest[:]...)
	}
	sum := source.DigestOf(string(all))
	return hex.EncodeToString(sum[:8])
}
