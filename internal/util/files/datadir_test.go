package files

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// A volume that everyone may write is used through a subdirectory. Nothing that others could have written is used, and data is never left behind.
func TestDataDir(t *testing.T) {
	testhelp.Root(t, "only root can give a directory to another user")
	const me, other = 0, 4711
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	private := func(owner int) func(string) {
		return func(dir string) {
			check(os.Mkdir(filepath.Join(dir, privateDir), 0o700))
			check(os.Chown(filepath.Join(dir, privateDir), owner, owner))
		}
	}
	node := func(dir string) { check(os.WriteFile(filepath.Join(dir, IdentityFile), nil, 0o600)) }
	link := func(dir string) { check(os.Symlink(t.TempDir(), filepath.Join(dir, privateDir))) }
	for name, c := range map[string]struct {
		owner         int
		mode          fs.FileMode
		fill          func(dir string)
		want, refusal string
	}{
		"emptyDir":                        {other, 0o777 | fs.ModeSetgid, nil, privateDir, ""},
		"emptyDir in memory":              {other, 0o777 | fs.ModeSticky, nil, privateDir, ""},
		"disk with fsGroup":               {other, 0o775 | fs.ModeSetgid, nil, "", ""},
		"its mode was corrected later":    {other, 0o755, private(me), privateDir, ""},
		"rota's user can correct it":      {me, 0o777, nil, "", "chmod 700"},
		"a node was exposed":              {other, 0o777, node, "", "writable for everyone"},
		"another user made it before":     {other, 0o777, private(other), privateDir, "another user (4711)"},
		"somebody made a link before":     {other, 0o777, link, privateDir, "is a link"},
		"a node, and the mode is correct": {me, 0o700, node, "", ""},
	} {
		dir := t.TempDir()
		if c.fill != nil {
			c.fill(dir)
		}
		check(os.Chown(dir, c.owner, c.owner))
		check(os.Chmod(dir, c.mode))
		got := DataDir(dir)
		err := MakeDataDir(got)
		if got != filepath.Join(dir, c.want) || (err != nil) != (c.refusal != "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
			t.Errorf("%s: %s, %v; want %q, %q", name, got, err, c.want, c.refusal)
		}
		if info, _ := os.Stat(got); err == nil && c.want != "" && info.Mode().Perm() != 0o700 {
			t.Errorf("%s: mode %v", name, info.Mode())
		}
	}
}
