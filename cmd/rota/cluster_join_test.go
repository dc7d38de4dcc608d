package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// A fence record in a zone shows that there was a cluster, even if no node answers.
func TestFencedZone(t *testing.T) {
	testhelp.Long(t)
	t.Parallel()
	dir := t.TempDir()
	file := filepath.Join(dir, "zone")
	text := fmt.Sprintf("node: {name: n0, data_dir: %q}\ncluster: {election: raft, listen: \"127.0.0.1:%d\"}\npublish: {f: {type: zonefile, path: %q, zone: example.org}}\n"+
		"services: {www.example.org: {endpoints: [192.0.2.1], publish: f}}\n", filepath.Join(dir, "data"), peers.FreePort(t), file)
	c, err := config.Parse("rota.yaml", []byte(text), build.WithKinds(config.Options{}))
	if err != nil {
		t.Fatal(err)
	}
	for fence, want := range map[string]string{"": "", `_rota IN TXT "owner=web epoch=7 seq=3 by=0011223344556677"` + "\n": `the zone example.org is written by a rota with the name "web"`} {
		zone := "$ORIGIN example.org.\n$TTL 60\n@ IN SOA ns1 host 1 3600 600 86400 30\n@ IN NS ns1\nns1 IN A 192.0.2.53\n" + fence
		if err := os.WriteFile(file, []byte(zone), 0o600); err != nil {
			t.Fatal(err)
		}
		var told bytes.Buffer
		ui, g := &console{err: &told}, &globals{Options: client.Options{Getenv: os.Getenv, Config: filepath.Join(dir, "none")}}
		if want == "" {
			if err := checkEarlierCluster(t.Context(), ui, g, c); err != nil || told.Len() > 0 {
				t.Errorf("of a zone without a fence is told %q, %v", &told, err)
			}
			continue
		}
		if err := checkEarlierCluster(t.Context(), ui, g, c); err != nil || !strings.Contains(told.String(), want) {
			t.Errorf("a script is told %q, %v", &told, err)
		}
		ui.in = strings.NewReader("")
		if err := checkEarlierCluster(t.Context(), ui, g, c); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("a person is told %v", err)
		}
	}
}
