package geo

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/rota/clients"
)

// watched is a File with what it has passed on.
type watched struct {
	*File
	t    *testing.T
	path string
	told atomic.Pointer[clients.Locations]
}

func newWatched(t *testing.T) *watched { return &watched{t: t, path: filepath.Join(t.TempDir(), "db")} }

func (w *watched) open(path string) {
	w.told.Store(nil)
	w.File = Open(path, Options{Stored: w.path + ".stored", Changed: w.told.Store, Log: slog.New(slog.DiscardHandler)})
}

// write gives the file the virtual time.
func (w *watched) write(path string, content []byte) {
	must(w.t, os.WriteFile(path, content, 0o600))
	must(w.t, os.Chtimes(path, time.Now(), time.Now()))
}

func (w *watched) expect(after time.Duration, areas, problem string) {
	w.t.Helper()
	time.Sleep(after)
	synctest.Wait()
	got, s := areasOf(w.told.Load(), "1.0.0.1"), w.Status()
	if got != areas || (s.Hash == "") != (areas == "") || (s.Error == "") != (problem == "") || !strings.Contains(s.Error, problem) {
		w.t.Fatalf("got %q and %+v, want %q and %q", got, s, areas, problem)
	}
}

func TestFileIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWatched(t)
		w.open("")
		go w.Watch(t.Context())
		synctest.Wait()
		w.Use(w.path)
		w.expect(0, "", "no such file")
		w.write(w.path, databaseWith(t, "EU GB"))
		w.write(w.path+".new", databaseWith(t, "EU DE")) // with the same size and time
		w.expect(2*pollEvery, "GB europe", "")
		must(t, os.Rename(w.path+".new", w.path))
		w.expect(2*pollEvery, "DE europe", "")
		for range 3 { // it is still being written
			w.write(w.path, databaseWith(t, "EU FR"))
			w.expect(pollEvery, "DE europe", "")
		}
		w.expect(pollEvery, "FR europe", "")
		must(t, os.Truncate(w.path, 100))
		w.expect(2*pollEvery, "FR europe", "incomplete")
		must(t, os.Remove(w.path))
		w.expect(2*pollEvery, "FR europe", "no such file")
		w.Use(w.path + ".other")
		w.expect(0, "FR europe", ".other")
		if w.Use(""); w.Status() != nil || w.told.Load() != nil {
			t.Error("the database stays without a path")
		}
	})
}

func TestStartWithStoredDatabase(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWatched(t)
		w.write(w.path, databaseWith(t, "EU GB"))
		w.open(w.path)
		w.expect(0, "GB europe", "")

		w.write(w.path+".other", databaseWith(t, "EU DE"))
		w.open(w.path + ".other")
		w.expect(0, "DE europe", "")

		must(t, os.Remove(w.path+".other"))
		w.open(w.path + ".other")
		w.expect(0, "DE europe", "")
		go w.Watch(t.Context())
		w.expect(pollEvery, "DE europe", "no such file")

		b, err := os.ReadFile(w.path + ".stored")
		must(t, err)
		w.write(w.path+".stored", []byte(strings.Replace(string(b), `"DE"`, `"DK"`, 1)))
		w.open(w.path + ".other")
		w.expect(0, "", "no such file")
	})
}
