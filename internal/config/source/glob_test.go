package source_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/config/source"
	"github.com/rota-dns/rota/internal/config/syntax"
)

// folderWith makes a folder of files, with links for texts that begin with "-> " and empty folders for names that end with a slash. Its own
// name looks like a pattern and is none.
func folderWith(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "[a]*")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		path, text := filepath.Join(dir, name), files[name]
		err := os.MkdirAll(filepath.Dir(path), 0o700)
		target, link := strings.CutPrefix(text, "-> ")
		switch {
		case err != nil:
		case strings.HasSuffix(name, "/"):
			err = os.MkdirAll(path, 0o700)
		case link:
			err = os.Symlink(target, path)
		default:
			err = os.WriteFile(path, []byte(text), 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// What a pattern of include finds is each file that it means, and an error when a part of it could not be seen: the services of files that
// are only out of sight would leave the DNS.
func TestIncludePatterns(t *testing.T) {
	const a = "x-a: [1]\n"
	many := map[string]string{"c/" + strings.Repeat("d/", 32) + "a.yaml": a}
	for _, c := range []struct {
		name, pattern string
		files         map[string]string
		want          []string // files beside the first one
		trouble       string
	}{
		{"an empty folder", "c/*.yaml", map[string]string{"c/": ""}, nil, ""},
		{"no folder", "c/*.yaml", nil, nil, "c is not there: put it back, or make an empty one"},
		{"a folder that is a file", "c/*.yaml", map[string]string{"c": a}, nil, "c is no folder"},
		{"a link to a folder that is gone", "c/*.yaml", map[string]string{"c": "-> /nowhere/c"}, nil, "c is a link to /nowhere/c, which is not there"},
		{"a link to a file that is gone", "c/*.yaml", map[string]string{"c/a.yaml": "-> gone"}, nil, "c/a.yaml: is a link to gone, which is not there"},
		{"a link to itself", "c/*.yaml", map[string]string{"c": "-> c"}, nil, "too many levels of symbolic links"},
		{"a folder in the name of a file", "c/*", map[string]string{"c/d/": ""}, nil, "c/d: is a directory"},
		{"a folder above is gone", "b/c/a*.yaml", nil, nil, "b/c is not there"},
		{"a linked folder below * is gone", "c/*/*.yaml", map[string]string{"c/a/a.yaml": a, "c/b": "-> gone"}, nil, "c/b is a link to gone"},
		{"folders by *, beside files", "c/*/a.yaml", map[string]string{"c/y/a.yaml": a, "c/x/a.yaml": a, "c/z/": "", "c/README": a}, []string{"c/x/a.yaml", "c/y/a.yaml"}, ""},
		{
			"hidden files and copies of editors", "c/*",
			map[string]string{"c/a.yaml": a, "c/.#a.yaml": "-> me@host.1:2", "c/.a.yaml.swp": "\x00", "c/._a.yaml": "\x00", "c/a.yaml~": "(", "c/#a.yaml#": "("},
			[]string{"c/a.yaml"},
			"",
		},
		{
			"copies of editors and package managers", "c/*",
			map[string]string{
				"c/a.yaml": a, "c/a.yaml.bak": "(", "c/a.yaml.orig": "(", "c/a.yaml.rej": "(", "c/a.yaml.swp": "(", "c/a.yaml.dpkg-old": "(", "c/a.yaml.dpkg-dist": "(",
				"c/a.yaml.ucf-old": "(", "c/a.yaml.rpmsave": "(", "c/a.yaml.rpmnew": "(", "c/a.yaml.pacnew": "(", "c/a.yaml,v": "(",
			},
			[]string{"c/a.yaml"},
			"",
		},
		{"copies by name", "c/*.old", map[string]string{"c/a.old": a, "c/b.yaml": "("}, []string{"c/a.old"}, ""},
		{"hidden files by name", "c/.*.yaml", map[string]string{"c/.a.yaml": a, "c/b.yaml": "("}, []string{"c/.a.yaml"}, ""},
		{
			"all folders", "c/**/*.yaml",
			map[string]string{"c/b.yaml": a, "c/a/z/a.yaml": a, "c/a/a.yaml": a, "c/..data/a.yaml": "(", "c/l": "-> ../other", "other/a.yaml": a, "c/d.yaml/x": a},
			[]string{"c/a/a.yaml", "c/a/z/a.yaml", "c/b.yaml", "c/l/a.yaml"},
			"",
		},
		{"all files of all folders", "c/**", map[string]string{"c/b": a, "c/a/a.yaml": a}, []string{"c/a/a.yaml", "c/b"}, ""},
		{"a link back", "c/**/*.yaml", map[string]string{"c/a/a.yaml": a, "c/a/up": "-> .."}, nil, "c/a/up leads back to a folder above it"},
		{"a linked folder somewhere is gone", "c/**/*.yaml", map[string]string{"c/a/a.yaml": a, "c/a/b": "-> gone"}, nil, "c/a/b is a link to gone"},
		{"too deep", "c/**/*.yaml", many, nil, "more than 32 folders deep"},
		{"malformed", "c/[", map[string]string{"c/": ""}, nil, "malformed pattern"},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := folderWith(t, c.files)
			main := filepath.Join(dir, "rota.yaml")
			if err := os.WriteFile(main, fmt.Appendf(nil, "include: ['%s']\n", c.pattern), 0o600); err != nil {
				t.Fatal(err)
			}
			got, err := config.Load(main, config.Options{})
			if c.trouble != "" {
				if err == nil || !strings.Contains(err.Error(), c.trouble) {
					t.Errorf("got %v, want %s", err, c.trouble)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			var files []string
			for _, f := range got.Files[1:] {
				files = append(files, strings.TrimPrefix(f, dir+"/"))
			}
			if !slices.Equal(files, c.want) {
				t.Errorf("got %q, want %q", files, c.want)
			}
		})
	}
}

// A folder that goes is noticed and refused, and so is noticed whatever comes in its place.
func TestIncludedFolderGoes(t *testing.T) {
	dir := folderWith(t, map[string]string{"rota.yaml": "include: [c/*.yaml]\n", "c/a.yaml": "x-a: [1]\n"})
	main := filepath.Join(dir, "rota.yaml")
	c, err := config.Load(main, config.Options{})
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(filepath.Join(dir, "c"), filepath.Join(dir, "away")); err != nil {
		t.Fatal(err)
	}
	if !changedOnDisk(t, c.Sources) {
		t.Error("nobody notices that the folder is gone")
	}
	_, err = config.Load(main, config.Options{})
	refused, ok := errors.AsType[*syntax.Errors](err)
	if !ok {
		t.Fatalf("without its folder: %v", err)
	}
	if changedOnDisk(t, refused.Sources) {
		t.Error("the same trouble looks like a change")
	}
	if err := os.Mkdir(filepath.Join(dir, "c"), 0o700); err != nil {
		t.Fatal(err)
	}
	if !changedOnDisk(t, refused.Sources) {
		t.Error("nobody notices the new, empty folder")
	}
	if _, err := config.Load(main, config.Options{}); err != nil {
		t.Errorf("with an empty folder: %v", err)
	}
}

// A folder that is named below a wildcard may be missing, but not go while files are included from it, unless all of its site goes.
func TestFolderBelowAWildcard(t *testing.T) {
	dir := folderWith(t, map[string]string{
		"rota.yaml": "include: [s/*/c/*.yaml]\n", "s/a/c/a.yaml": "x-a: [1]\n", "s/b/c/b.yaml": "x-b: [1]\n", "s/new/notes": "", "s/README": "",
	})
	load := func() *config.Config {
		t.Helper()
		c, err := config.Load(filepath.Join(dir, "rota.yaml"), config.Options{})
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	before := load()
	if len(before.Files) != 3 {
		t.Errorf("it reads %q", before.Files)
	}
	if err := os.Rename(filepath.Join(dir, "s/a/c"), filepath.Join(dir, "away")); err != nil {
		t.Fatal(err)
	}
	if err := before.Sources.Lost(load().Sources); err == nil || !strings.Contains(err.Error(), "s/a/c is not there: put it back") {
		t.Errorf("the folder is gone: %v", err)
	}
	if err := os.RemoveAll(filepath.Join(dir, "s/a")); err != nil {
		t.Fatal(err)
	}
	if err := before.Sources.Lost(load().Sources); err != nil {
		t.Errorf("the whole site is gone: %v", err)
	}
}

// changedOnDisk reports whether Watch finds that the files are not as they were read.
func changedOnDisk(t *testing.T, read source.Files) (changed bool) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 2500*time.Millisecond) // two polls have to agree
		defer cancel()
		_ = source.Watch(ctx, time.Second, source.Disk{}, func() (source.Files, bool) { return read, false }, func() { changed = true })
	})
	return changed
}
