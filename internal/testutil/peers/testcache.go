package peers

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

// DependOn makes `go test` run again if files in these directories change, such as the source of a program that the
// tests build and run. Otherwise it may use a cached result. It works because go test remembers which files a test has
// looked at.
func DependOn(t testing.TB, dirs ...string) {
	t.Helper()
	for _, dir := range dirs {
		if err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
			if err == nil {
				_, err = os.Stat(path)
			}
			if errors.Is(err, fs.ErrNotExist) { // other tests may remove files meanwhile
				return nil
			}
			return err
		}); err != nil {
			t.Fatal(err)
		}
	}
}
