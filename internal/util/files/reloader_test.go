package files

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestReloader(t *testing.T) {
	name := filepath.Join(t.TempDir(), "a")
	begun := time.Now()
	write := func(text string, age time.Duration) {
		t.Helper()
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Chtimes(name, time.Time{}, begun.Add(-age)); err != nil {
			t.Fatal(err)
		}
	}
	var reread []error
	broken := errors.New("broken")
	r := Reloader[string]{Names: []string{name}, Reread: func(err error) { reread = append(reread, err) }, Read: func() (string, error) {
		b, err := os.ReadFile(name)
		if string(b) == "broken" {
			return "", broken
		}
		return string(b), err
	}}
	want := func(text string, err error, times int) {
		t.Helper()
		if got, e := r.Get(); got != text || !errors.Is(e, err) || len(reread) != times {
			t.Errorf("got %q, %v after %v; want %q, %v", got, e, reread, text, err)
		}
	}
	want("", os.ErrNotExist, 0)
	write("broken", 4*time.Hour)
	want("", broken, 0)
	write("one", 4*time.Hour) // it was never read, so that the time does not matter
	want("one", nil, 0)
	write("two", 3*time.Hour)
	want("two", nil, 1)
	want("two", nil, 1)
	write("broken", 2*time.Hour)
	want("two", nil, 2)
	want("two", nil, 2)
	if err := os.Remove(name); err != nil {
		t.Fatal(err)
	}
	want("two", nil, 2)
	write("three", time.Hour)
	want("three", nil, 3)
	if reread[0] != nil || reread[1] != broken || reread[2] != nil {
		t.Errorf("read again with %v", reread)
	}
}
