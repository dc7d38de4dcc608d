package config

import (
	"context"
	"errors"
	"io/fs"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/config/source"
)

// shared is a tree that changes while it is watched.
type shared struct {
	sync.Mutex
	tree
}

func (s *shared) Read(name string, limit int) (string, fs.FileMode, error) {
	s.Lock()
	defer s.Unlock()
	return s.tree.Read(name, limit)
}

func (s *shared) Glob(pattern string) ([]string, error) {
	s.Lock()
	defer s.Unlock()
	return s.tree.Glob(pattern)
}

func (s *shared) put(name, text string) {
	s.Lock()
	defer s.Unlock()
	s.tree[name] = text
}

func (s *shared) remove(name string) {
	s.Lock()
	defer s.Unlock()
	delete(s.tree, name)
}

// watchSeesChange reports whether Watch finds that the files are not as they were read.
func watchSeesChange(t *testing.T, fsys source.FS, read source.Files) (changed bool) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 2500*time.Millisecond) // two polls have to agree
		defer cancel()
		_ = source.Watch(ctx, time.Second, fsys, func() (source.Files, bool) { return read, false }, func() { changed = true })
	})
	return changed
}

func TestWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const main = "/etc/rota/rota.yaml"
		files := &shared{tree: tree{main: "include: [conf.d/*.yaml]\nkeys: {k: {file: k.key}}\n", "/etc/rota/k.key": bindKey}}
		o := options(nil)
		o.filesystem = files
		var inForce *Config
		refused := false
		load := func() bool {
			c, err := Load(main, o)
			if refused = err != nil; !refused {
				inForce = c
			}
			return !refused
		}
		if !load() {
			t.Fatal("does not load")
		}
		ctx, cancel := context.WithCancel(t.Context())
		calls, reload := 0, true
		done := make(chan error, 1)
		go func() {
			done <- source.Watch(ctx, time.Second, files, func() (source.Files, bool) { return inForce.Sources, refused }, func() {
				calls++
				if reload {
					load()
				}
			})
		}()
		step := func(what string, want int, change func()) {
			t.Helper()
			change()
			time.Sleep(10 * time.Second)
			synctest.Wait()
			if calls != want {
				t.Fatalf("%s: %d calls, want %d", what, calls, want)
			}
		}
		step("nothing", 0, func() {})
		step("the same again", 0, func() { files.put(main, files.tree[main]) })
		step("a new include", 1, func() { files.put("/etc/rota/conf.d/a.yaml", "log: {level: warn}\n") })
		step("a secret", 2, func() { files.put("/etc/rota/k.key", "key a { algorithm hmac-sha256; secret \""+secret64+"\"; };") })
		step("a broken file, once", 3, func() { files.put(main, "nod: {}") })
		step("still broken, otherwise", 4, func() { files.put(main, "nod: {x: 1}") })
		step("gone", 5, func() { files.remove(main) })
		step("right again", 6, func() { files.put(main, "include: [conf.d/*.yaml]\nlog: {format: json}\n") })
		if inForce.Log.Format != LogJSON {
			t.Error("not reloaded")
		}
		good := files.tree[main]
		step("broken", 7, func() { files.put(main, "nod: {}") })
		step("undone", 8, func() { files.put(main, good) })
		if refused {
			t.Error("what was undone counts as refused")
		}
		step("a broken include", 9, func() { files.put("/etc/rota/conf.d/b.yaml", "nod: {}") })
		step("mended", 10, func() { files.put("/etc/rota/conf.d/b.yaml", "node: {site: b}\n") })
		step("an include that leaves", 11, func() { files.remove("/etc/rota/conf.d/a.yaml") })
		reload = false
		step("back to what is in force before it was told", 11, func() {
			was := files.tree[main]
			files.put(main, "log: {level: debug}")
			time.Sleep(1500 * time.Millisecond)
			files.put(main, was)
		})
		cancel()
		if err := <-done; !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	})
}

// timed is a tree whose files have sizes and no other sign of a change.
type timed struct {
	*shared
	reads atomic.Int64
}

func (t *timed) Version(name string) (source.Version, error) {
	text, _, err := t.shared.Read(name, source.MaxSize)
	return source.Version{Size: int64(len(text))}, err
}

func (t *timed) Read(name string, limit int) (string, fs.FileMode, error) {
	t.reads.Add(1)
	return t.shared.Read(name, limit)
}

func TestWatchSeldomReadsWhatLooksUnchanged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		files := &timed{shared: &shared{tree: tree{"rota.yaml": "log: {level: warn}\n"}}}
		o := options(nil)
		o.filesystem = files
		c, err := Load("rota.yaml", o)
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		var changes atomic.Int64
		files.reads.Store(0)
		go func() {
			_ = source.Watch(ctx, time.Second, files, func() (source.Files, bool) { return c.Sources, false }, func() { changes.Add(1) })
		}()
		step := func(wait time.Duration, wantChanges, wantReads int64) {
			t.Helper()
			time.Sleep(wait)
			synctest.Wait()
			if c, r := changes.Load(), files.reads.Load(); c != wantChanges || r != wantReads {
				t.Errorf("%d changes after %d reads, want %d after %d", c, r, wantChanges, wantReads)
			}
		}
		step(11*time.Second+time.Millisecond, 0, 0)
		files.put("rota.yaml", "log: {level: info}\n")
		step(time.Second, 0, 1) // the twelfth look reads all files anyway
		step(time.Second, 1, 1)
		files.put("rota.yaml", "log: {level: debug}\n")
		step(time.Second, 1, 2)
		step(time.Second, 2, 2)
		cancel()
		synctest.Wait()
	})
}
