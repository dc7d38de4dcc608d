package direct

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/util/text"
)

func TestDoctorFindsAReadableProxySecret(t *testing.T) {
	path := filepath.Join(t.TempDir(), "proxy.key")
	if err := errors.Join(os.WriteFile(path, nil, 0o600), os.Chmod(path, 0o644)); err != nil {
		t.Fatal(err)
	}
	proxy := &config.APIProxy{Secret: text.NewSecret("x", "file:"+path)}
	got := fmt.Sprint(secretFindings(&config.Config{API: config.API{Proxy: proxy}}))
	if !strings.Contains(got, path) || !strings.Contains(got, "chmod") {
		t.Errorf("the findings are %s", got)
	}
}
