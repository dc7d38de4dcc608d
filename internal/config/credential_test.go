package config

import (
	"fmt"
	"io/fs"
	"strings"
	"testing"
)

// rootsFiles is a tree whose files below /etc, except certificates, only root may read.
type rootsFiles struct{ tree }

func (r rootsFiles) Read(name string, limit int) (string, fs.FileMode, error) {
	if _, exists := r.tree[name]; exists && strings.HasPrefix(name, "/etc/") && !strings.HasSuffix(name, ".crt") {
		return "", 0, fmt.Errorf("may not be read by this user: %w", fs.ErrPermission)
	}
	return r.tree.Read(name, limit)
}

// A file in /etc/rota and the credential of its name are the same secret, for root and for the user of the unit.
func TestFileAndCredential(t *testing.T) {
	const file, passed = "ZmlsZSBvZiByb290", "cGFzc2VkIGJ5IHN5c3RlbWQ="
	files := tree{
		"/etc/rota/tsig.key": file, "/etc/bind/tsig.key": file, "/run/credentials/tsig.key": passed,
		"/etc/rota/new.key": file, "/run/credentials/new.key": "\n", "/etc/rota/own.key": file,
	}
	for _, c := range []struct {
		secret          string
		unit, permitted bool
		want            string // the secret, or a part of the error
	}{
		{"{file: tsig.key}", true, false, passed},
		{"{file: tsig.key}", true, true, file}, // a reload gets the newer one
		{"{credential: tsig.key}", true, true, passed},
		{"{credential: tsig.key}", false, true, file},
		{"{credential: none}", false, true, "systemd passed no credentials"},
		{"{file: /etc/bind/tsig.key}", true, false, "LoadCredential=tsig.key:/etc/bind/tsig.key with `systemctl edit rota`, write {credential: tsig.key}"},
		{"{file: own.key}", true, false, "run `rota secret add own.key` if you have not yet; in any case, restart rota"},
		{"{file: new.key}", true, false, "restart rota"},
	} {
		o := options(files)
		if o.Env = environment(); c.unit {
			o.Env = environment("CREDENTIALS_DIRECTORY", "/run/credentials")
		}
		if !c.permitted {
			o.filesystem = rootsFiles{files}
		}
		var got string
		if cfg, err := Parse("/etc/rota/rota.yaml", []byte("keys: {k: {secret: "+c.secret+"}}"), o); err != nil {
			got = err.Error()
		} else {
			got = cfg.Keys["k"].Secret.Reveal()
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

// Listeners read their private keys later, by the path.
func TestPrivateKeyAsCredential(t *testing.T) {
	o := options(nil)
	o.filesystem = rootsFiles{tree{"/etc/rota/api.crt": certPEM, "/etc/rota/api.key": keyPEM, "/run/credentials/api.key": keyPEM}}
	o.Env = environment("CREDENTIALS_DIRECTORY", "/run/credentials")
	c, err := Parse("/etc/rota/rota.yaml", []byte("api: {tls: {cert: api.crt, key: api.key}}"), o)
	if err != nil {
		t.Fatal(err)
	}
	if got := string(c.Effective()); !strings.Contains(got, "/run/credentials/api.key") {
		t.Errorf("the key is not the credential:\n%s", got)
	}
}
