package unit

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestSecret(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"", "..", "../a", "/b/a", "a b", "a:b", "a%n", "a\n", "rota.yaml", "node.yaml"} {
		if _, err := secretIn(dir, dir, name); err == nil {
			t.Errorf("the name %q is accepted", name)
		}
	}
	s, err := secretIn(dir, filepath.Join(dir, "rota.service.d"), filepath.Join(dir, "a.token"))
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		content   string
		force, ok bool
		want      string
	}{
		{"\n", false, false, ""},
		{"one", false, true, "one"},
		{"one", false, true, "one"},
		{"", false, true, "one"},
		{"two", false, false, "one"},
		{"", true, false, "one"},
		{"two", true, true, "two"},
	} {
		err := s.write([]byte(c.content), c.force)
		if got, _ := os.ReadFile(s.Path); string(got) != c.want || (err == nil) != c.ok {
			t.Errorf("%+v: %q, %v", c, got, err)
		}
	}
	dropIn, _ := os.ReadFile(s.dropIn)
	if a, _ := accessOf(s.Path); a.mode != 0o600 || !strings.HasSuffix(string(dropIn), "\nLoadCredential=a.token:"+s.Path+"\nSetCredential=a.token:\\n\n") {
		t.Errorf("mode %v, drop-in:\n%s", a.mode, dropIn)
	}
}
