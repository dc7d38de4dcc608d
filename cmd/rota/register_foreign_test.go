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

// The first IPv6 address of a pool or of a host replaces no AAAA record, and the host's IPv4 address does not wait.
func TestLaterHostKeepsForeignRecordsOfItsFamily(t *testing.T) {
	t.Parallel()
	x := newRegistry(t, peers.BIND)
	const first, second = "a-web-prod", "b-web-prod"
	ofPool, ofHost := a("web", "2001:db8::50"), a("a-db-prod", "2001:db8::60")
	x.Update("skynet.test.", nil, []string{a("web", "13.37.0.1"), ofPool, a("a-db-prod", "13.37.0.3"), ofHost})
	h := newHome(t, "keys: {ddns: {file: %q}}\npublish: {bind: {type: rfc2136, servers: [%q], key: ddns}}\n"+hiveary,
		x.key, x.Addr(), "    publish: bind\n")
	register := func(host string, addresses ...string) string {
		t.Helper()
		args := []string{"register", "--name", host}
		for _, address := range addresses {
			args = append(args, "--address", address)
		}
		return h.does(args...)
	}
	await := func(record string) {
		t.Helper()
		testhelp.Until(t, "the zone has "+record, func() bool { return slices.Contains(x.all(), record) })
	}
	status := func() string {
		_, out, _ := h.rota("status")
		return strings.Join(strings.Fields(out), " ")
	}
	register(first, "13.37.0.1")
	register("a-db-prod", "13.37.0.3")

	if out := register(second, "13.37.0.2", "2001:db8::2"); !strings.Contains(out, "web.skynet.test is in use for IPv6") {
		t.Errorf("the host is not told that an address waits:\n%s", out)
	}
	if code, _, errs := h.rota("register", "--name", "c-web-prod", "--address", "2001:db8::4"); code == exitcode.OK || strings.Contains(errs, "repeating") {
		t.Errorf("a host with only IPv6 is not refused at once: exit code %d: %s", code, errs)
	}
	await(a("web", "13.37.0.2"))
	if out := status(); !strings.Contains(out, "web.skynet.test for IPv6") || !strings.Contains(out, "import skynet.test web.skynet.test") {
		t.Errorf("the status does not have the family and the command:\n%s", out)
	}
	if !slices.Contains(x.all(), ofPool) {
		t.Errorf("the pool's record was replaced: %q", x.all())
	}

	h.does("import", "skynet.test", "web.skynet.test", "--publisher", "bind", "--reason", "moved", "--yes")
	register(second, "13.37.0.2", "2001:db8::2")
	await(a("web", "2001:db8::2"))
	if out := status(); strings.Contains(out, "were refused") {
		t.Errorf("the status still has the refusal:\n%s", out)
	}

	// The import also works on a node that knows of no refusal, as after a restart.
	h.does("import", "skynet.test", "a-db-prod.skynet.test", "--dry-run")
	if out := register("a-db-prod", "13.37.0.3", "2001:db8::3"); !strings.Contains(out, "a-db-prod.skynet.test is in use for IPv6") {
		t.Errorf("the host's own record is not protected:\n%s", out)
	}
}
