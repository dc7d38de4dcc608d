package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/util/exitcode"
)

// A registration replaces neither a working pool nor the record of another machine, until a person imports that name.
func TestRegistrationKeepsForeignRecords(t *testing.T) {
	t.Parallel()
	x := newRegistry(t, peers.BIND)
	pool, machine := a("web", "13.37.0.50"), a("old-db-sfo-prod", "13.37.0.60")
	x.Update("skynet.test.", nil, []string{pool, machine})
	h := newHome(t, "keys: {ddns: {file: %q}}\npublish: {bind: {type: rfc2136, servers: [%q], key: ddns}}\n"+hiveary,
		x.key, x.Addr(), "    publish: bind\n")
	isRefused := func(host, address, foreign string) {
		t.Helper()
		code, _, errs := h.rota("register", "--name", host, "--address", address)
		if code == exitcode.OK || !strings.Contains(errs, "is in use") || !strings.Contains(errs, foreign) {
			t.Fatalf("%s: exit code %d: %s", host, code, errs)
		}
		if strings.Contains(errs, "repeating") {
			t.Errorf("%s: a refusal that cannot change holds up the boot: %s", host, errs)
		}
	}
	isRefused(cyberdyne, "13.37.0.1", "13.37.0.50")
	isRefused("old-db-sfo-prod", "13.37.0.3", "13.37.0.60")
	if out := h.does("plan"); !strings.Contains(out, "Not published: web.skynet.test is in use") {
		t.Errorf("the plan does not have the name:\n%s", out)
	}
	if code, out, _ := h.rota("status", "--nagios"); code == exitcode.OK {
		t.Errorf("the monitoring is not told of the refusals:\n%s", out)
	}
	status := func() string {
		_, out, _ := h.rota("status")
		return strings.Join(strings.Fields(out), " ")
	}
	if out := status(); !strings.Contains(out, "import skynet.test old-db-sfo-prod.skynet.test --publisher bind") {
		t.Errorf("the status does not have the command:\n%s", out)
	}
	if out := h.does("import", "skynet.test", "--from", "old", "--reason", "lost", "--yes"); !strings.Contains(out,
		"import skynet.test old-db-sfo-prod.skynet.test web.skynet.test --publisher bind") {
		t.Errorf("the import of the zone does not name the further command:\n%s", out)
	}
	if code, _, _ := h.rota("import", "skynet.test", "mail.skynet.test", "--reason", "typo", "--yes"); code == exitcode.OK {
		t.Error("a name that nobody has asked for is imported")
	}

	h.does("import", "skynet.test", "web.skynet.test", "--publisher", "bind", "--reason", "moved", "--yes")
	h.does("register", "--name", cyberdyne, "--address", "13.37.0.1")
	isRefused("old-db-sfo-prod", "13.37.0.3", "13.37.0.60")
	testhelp.Until(t, "the pool is replaced", func() bool {
		all := x.all()
		return slices.Contains(all, a("web", "13.37.0.1")) && !slices.Contains(all, pool) && slices.Contains(all, machine)
	})

	h.does("import", "skynet.test", "--reason", "all the others", "--yes")
	h.does("register", "--name", "old-db-sfo-prod", "--address", "13.37.0.3")
	if out := status(); strings.Contains(out, "were refused") {
		t.Errorf("the status still has the refusals:\n%s", out)
	}
}
