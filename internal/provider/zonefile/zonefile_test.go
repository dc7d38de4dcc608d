package zonefile

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/providertest"
	"github.com/rota-dns/rota/internal/provider/rest"
	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/testutil/timeouts"
	"github.com/rota-dns/rota/internal/util/process"
)

func TestMain(m *testing.M) { providertest.Main(m) }

const fenceLine = "_rota.example.test.\t60\tIN\tTXT\t\"owner=test epoch=1 seq=0 by=00\"\n"

// Records that rota does not change keep their exact text.
func TestZoneFileEdit(t *testing.T) {
	at := time.Date(2026, 11, 21, 12, 0, 0, 0, time.UTC)
	const soa, raised = "@ 300 IN SOA ns1 root 7 3600 600 86400 30\n", "@ 300 IN SOA ns1 root 8 3600 600 86400 30\n"
	for _, c := range []struct {
		name, text, want string // want "": refused
		changes          []rota.Change
	}{
		{
			"adds a block at the end", "; a comment (with a parenthesis\n" + soa + "@ 300 NS ns1\n\n\tA 192.0.2.53 ; no line end",
			"; a comment (with a parenthesis\n" + raised + "@ 300 NS ns1\n\n\tA 192.0.2.53 ; no line end\n" + zoneBegin + "\n" + fenceLine + "www.example.test.\t30\tIN\tA\t192.0.2.1\n" + zoneEnd + "\n",
			[]rota.Change{providertest.AddressChange("www.example.test.", 30, nil, []string{"192.0.2.1"})},
		},
		{
			"goes on in the block", soa + zoneBegin + "\nwww.example.test.\t30\tIN\tA\t192.0.2.1\nwww.example.test.\t30\tIN\tA\t192.0.2.2\n" + zoneEnd + "\nlast 5 A 192.0.2.9\n",
			raised + zoneBegin + "\nwww.example.test.\t30\tIN\tA\t192.0.2.1\n" + fenceLine + "www.example.test.\t30\tIN\tA\t192.0.2.3\n" + zoneEnd + "\nlast 5 A 192.0.2.9\n",
			[]rota.Change{providertest.AddressChange("www.example.test.", 30, []string{"192.0.2.1", "192.0.2.2"}, []string{"192.0.2.1", "192.0.2.3"})},
		},
		{
			"takes a line that was there, and lends its owner to the next", soa + "www 30 A 192.0.2.1\n  ; still www\n    300 TXT \"mine\"\n\t300 MX 5 x\n",
			raised + "  ; still www\nwww.example.test.    300 TXT \"mine\"\n\t300 MX 5 x\n" + zoneBegin + "\n" + fenceLine + "www.example.test.\t30\tIN\tA\t192.0.2.2\n" + zoneEnd + "\n",
			[]rota.Change{providertest.AddressChange("www.example.test.", 30, []string{"192.0.2.1"}, []string{"192.0.2.2"})},
		},
		{
			"keeps a line that stays", soa + "WWW 30 A 192.0.2.1 ; by hand\nwww 30 IN A 192.0.2.2\n",
			raised + "WWW 30 A 192.0.2.1 ; by hand\n" + zoneBegin + "\n" + fenceLine + zoneEnd + "\n",
			[]rota.Change{providertest.AddressChange("www.example.test.", 30, []string{"192.0.2.1", "192.0.2.2"}, []string{"192.0.2.1"})},
		},
		{
			"other origins, strings and parentheses", "$TTL 1h\n" + soa + "$ORIGIN sub.example.test.\nt TXT \"a;b ( \\\" c\" (\n \"two\" ; x\n )\na\tA 192.0.2.7\n$GENERATE 1-3/2 g$ A 192.0.2.$\n",
			"$TTL 1h\n" + raised + "$ORIGIN sub.example.test.\nt TXT \"a;b ( \\\" c\" (\n \"two\" ; x\n )\n$GENERATE 1-3/2 g$ A 192.0.2.$\n" + zoneBegin + "\n" + fenceLine + zoneEnd + "\n",
			[]rota.Change{{
				Old: rota.RRset{Name: "a.sub.example.test.", Type: rota.TypeA, TTL: 3600, Data: []string{"192.0.2.7"}},
				New: rota.RRset{Name: "a.sub.example.test.", Type: rota.TypeA},
			}},
		},
		{"a record of $GENERATE", soa + "$GENERATE 1-3 g$ 5 A 192.0.2.$\n", "", []rota.Change{providertest.AddressChange("g2.example.test.", 5, []string{"192.0.2.2"}, nil)}},
		{"an end without a beginning", soa + zoneEnd + "\n", raised + zoneEnd + "\n" + zoneBegin + "\n" + fenceLine + zoneEnd + "\n", nil},
	} {
		b := providertest.FirstBatch(c.changes...)
		z, err := parseZone(c.text, "example.test.")
		if err != nil {
			t.Errorf("%s: %v", c.name, err)
			continue
		}
		held, err := z.records()
		if err != nil || rest.CheckUnchanged(b, held) != nil {
			t.Errorf("%s: %v, %v", c.name, err, rest.CheckUnchanged(b, held))
		}
		got, err := z.edit(b, nextSerial(z.serial, at))
		if (err == nil) != (c.want != "") {
			t.Errorf("%s: %v", c.name, err)
			continue
		}
		if diff := cmp.Diff(c.want, got); diff != "" {
			t.Errorf("%s:\n%s", c.name, diff)
		}
		if err != nil {
			continue
		}
		again, err := parseZone(got, "example.test.")
		if err != nil || !z.same(again, b) {
			t.Errorf("%s: says something else: %v", c.name, err)
		}
	}
}

func TestZoneFileRefuses(t *testing.T) {
	const soa = "example.test. 300 IN SOA ns1.example.test. root.example.test. 7 3600 600 86400 30\n"
	for name, c := range map[string]struct {
		text   string
		origin rota.Name
		want   string
	}{
		"empty":              {"", "example.test.", "no SOA"},
		"junk":               {"\x00\x01(((", "example.test.", "zone file"},
		"HTML":               {"<html><body>404</body></html>\n", "example.test.", "zone file"},
		"cut in an SOA":      {"@ SOA ns1 root ( 1 2 3\n", "example.test.", "zone file"},
		"relative names":     {"@ 300 IN SOA ns1 root 7 3600 600 86400 30\n", "", "name the zone"},
		"another zone":       {soa, "other.test.", "not of other.test"},
		"another file in it": {soa + "$include /etc/passwd\n", "", "has $INCLUDE /etc/passwd"},
	} {
		if _, err := parseZone(c.text, c.origin); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want %q", name, err, c.want)
		}
	}
	for _, o := range []Options{{Path: "zone"}, {Path: "/z", Reload: []string{"nsd-control"}, Run: providertest.RunCommand}, {Path: "/z", Reload: []string{"/bin/true"}}} {
		if _, err := New(o); err == nil {
			t.Errorf("%+v is accepted", o)
		}
	}
}

// signedZones are files of zones that hold signatures, or not.
var signedZones = []struct {
	name, text string
	signed     bool
}{
	{"as dnssec-signzone writes it", "; File written on Sun Dec 20 2026\nexample.test.\t\t300\tIN SOA\tns1.example.test. root.example.test. (\n\t\t\t7 ; serial\n\t\t\t3600 600 86400 30 )\n" +
		"\t\t\t300\tRRSIG\tSOA 13 2 300 (\n\t\t\t20370101000000 20240101000000 12345 example.test.\n\t\t\tc2lnbmF0dXJl )\n", true},
	{"as ldns-signzone writes it", zoneHead + "example.test.\t300\tIN\tNSEC\twww.example.test. A NS SOA\n", true},
	{"in UTF-16", "\xff\xfe" + strings.Join(strings.Split(zoneHead+"@ NSEC www A\n", ""), "\x00") + "\x00", true},
	{"with nothing but NSEC3", zoneHead + "0p9mhaveqvm6t7vbl5lop2u3t2rp3tom nsec3 1 0 0 - 2t7b4g4vsa5smi47k61mv5bv1a22bojr A\n", true},
	{
		"keys, and words that are no types", zoneHead + "; RRSIG records are made later\n ; NSEC\nrrsig 300 IN A 192.0.2.1\n 300 TXT NSEC\n" +
			"@ 300 DNSKEY 257 3 13 mdsswUyr3DPW132mOi8V9xESWE8jTo0dxCjjnopKl+GqJxpVXckHAeF+KkxLbxILfDLUT0rAK9iUzy1L53eKGQ==\n@ 300 NSEC3PARAM 1 0 0 -\n", false,
	},
}

// A write would make a signed zone invalid. So nothing is written, and the reason says which file to configure.
func TestSignedZoneFile(t *testing.T) {
	for _, c := range signedZones {
		z, path := zoneFileAt(t, func() (process.Output, error) { return process.Output{Started: true}, nil })
		old := time.Now().Add(-time.Hour)
		if err := errors.Join(os.WriteFile(path, []byte(c.text), 0o640), os.Chtimes(path, old, old)); err != nil {
			t.Fatal(err)
		}
		checked := Check(path)
		_, err := z.Write(t.Context(), providertest.FirstBatch(providertest.AddressChange("new.example.test.", 30, nil, []string{"192.0.2.1"})))
		after, _ := os.ReadFile(path)
		for _, err := range []error{checked, err} {
			if signed := err != nil && provider.ReasonOf(err).Code == provider.CodeUnsupported && strings.Contains(err.Error(), "configure the unsigned file"); signed != c.signed || !signed && err != nil {
				t.Errorf("%s: %v", c.name, err)
			}
		}
		if unchanged := string(after) == c.text; unchanged != c.signed {
			t.Errorf("%s: unchanged: %t", c.name, unchanged)
		}
	}
}

// Signers name their files so, and may write them in a binary format.
func TestSignedZoneFileByName(t *testing.T) {
	dir := t.TempDir()
	signed, link := filepath.Join(dir, "zone.signed"), filepath.Join(dir, "link")
	if err := errors.Join(os.WriteFile(signed, []byte("\x00\x00\x00\x02"), 0o600), os.Symlink(signed, link)); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{signed, link} {
		z, err := New(Options{Path: path, Zone: "example.test."})
		if err != nil {
			t.Fatal(err)
		}
		_, err = z.Read(t.Context(), "example.test.", nil)
		for _, err := range []error{err, Check(path)} {
			if err == nil || !strings.Contains(err.Error(), "is signed") || !strings.Contains(err.Error(), "such as "+filepath.Join(dir, "zone,")) {
				t.Errorf("%s: %v", path, err)
			}
		}
	}
	if err := Check(filepath.Join(dir, "later")); err != nil {
		t.Errorf("a file that is not there yet: %v", err)
	}
}

func TestNextSerial(t *testing.T) {
	now := time.Date(2026, 11, 21, 23, 59, 0, 0, time.FixedZone("", -3600)) // the 22nd in UTC
	for _, c := range []struct{ old, want uint32 }{
		{7, 8},
		{0, 1},
		{1<<32 - 1, 0},
		{2026010100, 2026112200},
		{2026112200, 2026112201},
		{2026112299, 2026112300},
		{2026112300, 2026112301},
		{1795000000, uint32(now.Unix())},
		{uint32(now.Unix()), uint32(now.Unix()) + 1},
		{3000000000, 3000000001},
	} {
		if got := nextSerial(c.old, now); got != c.want {
			t.Errorf("after %d comes %d, want %d", c.old, got, c.want)
		}
	}
}

// FuzzZoneFile: in every file that is accepted, an edit changes exactly the given records, unless $GENERATE makes them.
func FuzzZoneFile(f *testing.F) {
	const soa = "@ 300 IN SOA ns1 root 7 3600 600 86400 30\n"
	for _, s := range []string{
		zoneHead, soa + "www 30 A 192.0.2.1\n\tTXT x\n", soa + "$GENERATE 1-3 g$ A 192.0.2.$\n", soa + "a TXT ( \"x\n\" )\n", soa + zoneBegin + "\n" + zoneBegin + "\n" + zoneEnd,
		soa + "www 30 A 192.0.2.7\nmail A 192.0.2.25\n",
		soa + "w A 192.0.2.1;\nw\\046w A 192.0.2.1\r\n", "$TTL 5\n@ SOA a b (1 ; c\n2 3 4 5)\n", soa + "x A 192.0.2.1\n$ORIGIN y.\n A 192.0.2.2\n",
	} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, text string) {
		z, err := parseZone(text, "example.test.")
		if err != nil {
			return
		}
		whole := ""
		for _, l := range z.lines {
			whole += l.text
		}
		if whole != text {
			t.Fatalf("the lines are not the file: %q", whole)
		}
		held, err := z.records()
		if err != nil {
			return
		}
		old := rrsetOf(held, rota.Key{Name: "www.example.test.", Type: rota.TypeA})
		b := providertest.FirstBatch(rota.Change{Old: old, New: rota.RRset{Name: old.Name, Type: old.Type, TTL: 30, Data: []string{"192.0.2.1", "192.0.2.9"}}})
		next, err := z.edit(b, z.serial+1)
		if err != nil && slices.ContainsFunc(z.lines, func(l zoneLine) bool { return l.generated }) {
			return
		} else if err != nil {
			t.Fatal(err)
		}
		again, err := parseZone(next, "example.test.")
		if err != nil || !z.same(again, b) {
			t.Fatalf("other records have changed (%v):\n%s", err, next)
		}
		now, err := again.records()
		if err != nil {
			t.Fatal(err)
		}
		if s := rrsetOf(now, old.Key()); !slices.Equal(s.Data, b.Changes[0].New.Data) || s.TTL != 30 {
			t.Fatalf("the zone holds %v after\n%s", s, next)
		}
	})
}

// zoneFileAt writes a zone and returns it with a backend whose reloads are answered by reload.
func zoneFileAt(t testing.TB, reload func() (process.Output, error)) (*Backend, string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "zone")
	old := time.Now().Add(-time.Hour)
	if err := errors.Join(os.WriteFile(path, []byte(zoneHead), 0o640), os.Chtimes(path, old, old)); err != nil {
		t.Fatal(err)
	}
	z, err := New(Options{Path: path, Reload: []string{"/bin/reload", "zone"}, Run: func(_ context.Context, c process.Command) (process.Output, error) {
		if fmt.Sprint(c.Argv) != "[/bin/reload zone]" || c.Timeout != provider.CommandTimeout {
			t.Errorf("runs %+v", c)
		}
		return reload()
	}})
	if err != nil {
		t.Fatal(err)
	}
	return z, path
}

// A failed reload is reported and tried again, also by another process. Until it succeeds, nothing counts as
// published.
func TestZoneFileReload(t *testing.T) {
	var fails atomic.Bool
	var calls atomic.Int32
	reload := func() (process.Output, error) {
		calls.Add(1)
		if fails.Load() {
			return process.Output{Started: true, Code: 1, Stderr: []byte("error: could not reach the server\n")}, nil
		}
		return process.Output{Started: true}, nil
	}
	z, path := zoneFileAt(t, reload)
	w := publishtest.NewSource(t, publishtest.Service("www.example.test", "192.0.2.1", "192.0.2.2")).Up("192.0.2.1", "192.0.2.2")
	p := providertest.Run(t, providertest.FastOptions(w, z), 1)
	testhelp.Until(t, "settled", func() bool { return providertest.Settled(p.Publisher, w.State().At()) && len(w.Recorded()) == 1 })
	if n := calls.Load(); n != 2 { // the fence is taken, the records are written
		t.Errorf("%d reloads", n)
	}
	fails.Store(true)
	w.Down("192.0.2.2")
	testhelp.Until(t, "the reason", func() bool {
		s := p.Status().Zones[0]
		return s.Failures >= 2 && s.Reasons[0].Code == provider.CodeScript && strings.Contains(s.Reasons[0].Text, "could not reach the server")
	})
	if got := w.Recorded(); len(got) != 1 {
		t.Errorf("%d events before the server was told", len(got))
	}
	p.Stop()
	told := calls.Load()
	again, err := New(Options{Path: path, Reload: []string{"/bin/reload"}, Run: func(context.Context, process.Command) (process.Output, error) { return reload() }})
	if err != nil {
		t.Fatal(err)
	}
	if got, err := again.Read(t.Context(), "example.test.", []rota.Key{provider.FenceKey("example.test.")}); err != nil || len(got.Sets) != 1 || calls.Load() != told {
		t.Errorf("who only reads: %v, %v, %d reloads", got, err, calls.Load()-told)
	}
	q := providertest.Run(t, providertest.FastOptions(w, again), 2)
	testhelp.Until(t, "the reason of the next leader", func() bool { return providertest.ReasonCode(q.Publisher) == provider.CodeScript })
	fails.Store(false)
	testhelp.Until(t, "settled", func() bool {
		return providertest.Settled(q.Publisher, w.State().At()) && providertest.ReasonCode(q.Publisher) == ""
	})
}

// The file keeps its path, mode and owner. If a step fails, there is a reason, and the file stays as it was.
func TestZoneFileOnDisk(t *testing.T) {
	z, path := zoneFileAt(t, func() (process.Output, error) { return process.Output{Started: true}, nil })
	real := filepath.Join(t.TempDir(), "real")
	if err := errors.Join(os.Rename(path, real), os.Symlink(real, path)); err != nil {
		t.Fatal(err)
	}
	const nobody = 65534
	if os.Geteuid() == 0 {
		if err := os.Chown(real, nobody, nobody); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := z.Write(t.Context(), providertest.FirstBatch(providertest.AddressChange("www.example.test.", 30, nil, []string{"192.0.2.1"}))); err != nil {
		t.Fatal(err)
	}
	link, err := os.Readlink(path)
	info, serr := os.Stat(real)
	if err != nil || serr != nil || link != real || info.Mode().Perm() != 0o640 {
		t.Errorf("link to %q, %v %v, %v", link, info.Mode(), err, serr)
	}
	if sys := info.Sys().(*syscall.Stat_t); os.Geteuid() == 0 && (sys.Uid != nobody || sys.Gid != nobody) {
		t.Errorf("the owner is now %d:%d", sys.Uid, sys.Gid)
	}
	text, err := os.ReadFile(real)
	today := time.Now().UTC().Format("20060102")
	want := strings.Replace(zoneHead, "2026010100", today+"00", 1) + zoneBegin + "\n" + fenceLine + "www.example.test.\t30\tIN\tA\t192.0.2.1\n" + zoneEnd + "\n"
	if diff := cmp.Diff(want, string(text)); err != nil || diff != "" {
		t.Errorf("%v\n%s", err, diff)
	}
	left, err := os.ReadDir(filepath.Dir(real))
	if err != nil || len(left) != 3 { // the file, its lock and its serial
		t.Errorf("left behind: %v, %v", left, err)
	}
	for _, entry := range left {
		info, err := entry.Info()
		if err != nil || os.Geteuid() == 0 && info.Sys().(*syscall.Stat_t).Uid != nobody {
			t.Errorf("the owner of the zone file cannot use %s: %v", entry.Name(), err)
		}
	}

	// Another process has the lock.
	lock, err := os.OpenFile(filepath.Join(filepath.Dir(real), ".real.rota-lock"), os.O_RDWR, 0) // beside the file that the link leads to
	if err != nil {
		t.Fatal(err)
	}
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		t.Fatal(err)
	}
	next := provider.Batch{Zone: "example.test.", Fence: rota.Change{
		Old: provider.Fence{Owner: "test", Epoch: 1, By: "00"}.RRset("example.test."), New: provider.Fence{Owner: "test", Epoch: 1, Seq: 1, By: "00"}.RRset("example.test."),
	}}
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := z.Write(ctx, next)
		if err == nil || provider.ReasonOf(err).InDoubt || !strings.Contains(err.Error(), "lock") {
			t.Errorf("beside another writer: %v, want a certain failure that names the lock", err)
		}
	})
	lock.Close()

	if err := os.WriteFile(real, []byte("<html>\n"), 0o640); err != nil {
		t.Fatal(err)
	}
	if _, err := z.Read(t.Context(), "example.test.", nil); provider.ReasonOf(err).Code != provider.CodeMalformed {
		t.Errorf("a file that is no zone: %v", err)
	}
	os.Remove(real)
	if _, err := z.Write(t.Context(), next); provider.ReasonOf(err).Code != provider.CodeNoZone || provider.ReasonOf(err).InDoubt {
		t.Errorf("a file that is gone: %v", err)
	}
	if _, err := os.Stat(real); err == nil {
		t.Error("the zone was made anew")
	}
}

// The records are compared again with the lock, and just before the file is replaced. If somebody has changed the
// file, nothing is written.
func TestZoneFileCompares(t *testing.T) {
	z, path := zoneFileAt(t, func() (process.Output, error) { return process.Output{Started: true}, nil })
	b := providertest.FirstBatch(providertest.AddressChange("www.example.test.", 30, nil, []string{"192.0.2.1"}))
	held, err := z.Driver.List(t.Context(), b.Zone, nil)
	if err != nil || rest.CheckUnchanged(b, held) != nil {
		t.Fatal(err)
	}
	old := time.Now().Add(-time.Hour)
	put := func(text string) {
		t.Helper()
		if err := errors.Join(os.WriteFile(path, []byte(text), 0o640), os.Chtimes(path, old, old)); err != nil {
			t.Fatal(err)
		}
	}
	holds := func(want string) {
		t.Helper()
		if text, err := os.ReadFile(path); err != nil || string(text) != want {
			t.Errorf("the file is now %q, %v", text, err)
		}
	}
	taken := zoneHead + provider.Fence{Owner: "test", Epoch: 2, By: "01"}.RRset(b.Zone).Name.String() + ` 60 IN TXT "owner=test epoch=2 seq=0 by=01"` + "\n"
	put(taken) // by another leader, since it was read
	if err := z.Driver.Commit(t.Context(), b, held); !errors.Is(err, provider.ErrChanged) {
		t.Errorf("under the lock: %v", err)
	}
	holds(taken)
	if err := z.replace([]byte(zoneHead), "nothing", 1); !errors.Is(err, provider.ErrChanged) {
		t.Errorf("in the last moment: %v", err)
	}
	holds(taken)
}

// Only the names that $GENERATE makes are not written.
func TestZoneFileGenerated(t *testing.T) {
	z, path := zoneFileAt(t, func() (process.Output, error) { return process.Output{Started: true}, nil })
	if err := os.WriteFile(path, []byte(zoneHead+"$GENERATE 1-3 g$ 30 A 192.0.2.$\n"), 0o640); err != nil {
		t.Fatal(err)
	}
	got, err := z.Read(t.Context(), "example.test.", []rota.Key{{Name: "g2.example.test.", Type: rota.TypeA}, {Name: "www.example.test.", Type: rota.TypeA}})
	if err != nil || len(got.Blocked) != 1 || got.Blocked["g2.example.test."] == nil {
		t.Errorf("%v, %v", got.Blocked, err)
	}
}

// A file that has just changed may be incomplete: an editor would continue to write into the replaced file.
func TestZoneFileStill(t *testing.T) {
	z, path := zoneFileAt(t, func() (process.Output, error) { return process.Output{Started: true}, nil })
	b := providertest.FirstBatch(providertest.AddressChange("www.example.test.", 30, nil, []string{"192.0.2.1"}))
	if err := os.Chtimes(path, time.Time{}, time.Now()); err != nil {
		t.Fatal(err)
	}
	if _, err := z.Write(t.Context(), b); provider.ReasonOf(err).Code != provider.CodeMoving || !provider.ReasonOf(err).Transient || provider.ReasonOf(err).InDoubt {
		t.Fatalf("just written by somebody: %v", err)
	}
	if text, err := os.ReadFile(path); err != nil || string(text) != zoneHead {
		t.Errorf("%q, %v", text, err)
	}
	if err := os.Chtimes(path, time.Time{}, time.Now().Add(-zoneStill)); err != nil {
		t.Fatal(err)
	}
	if _, err := z.Write(t.Context(), b); err != nil {
		t.Fatal(err)
	}
	// What we wrote ourselves is whole.
	b.Fence.Old, b.Changes = b.Fence.New, nil
	b.Fence.New = provider.Fence{Owner: "test", Epoch: 1, Seq: 1, By: "00"}.RRset("example.test.")
	if _, err := z.Write(t.Context(), b); err != nil {
		t.Fatal(err)
	}
}

// A user who may write to the directory of the zone file cannot block rota, or make it write to another file.
func TestZoneFileTraps(t *testing.T) {
	z, path := zoneFileAt(t, func() (process.Output, error) { return process.Output{Started: true}, nil })
	elsewhere := filepath.Join(t.TempDir(), "elsewhere")
	lock := filepath.Join(filepath.Dir(path), ".zone.rota-lock")
	if err := os.Symlink(elsewhere, lock); err != nil {
		t.Fatal(err)
	}
	if _, err := z.Write(t.Context(), providertest.FirstBatch()); err == nil || provider.ReasonOf(err).InDoubt {
		t.Errorf("a lock that leads elsewhere: %v", err)
	}
	if _, err := os.Lstat(elsewhere); err == nil {
		t.Error("a file was made elsewhere")
	}
	os.Remove(lock)
	next := filepath.Join(filepath.Dir(path), ".zone.rota-new")
	if err := errors.Join(os.WriteFile(elsewhere, nil, 0o600), os.Symlink(elsewhere, next)); err != nil {
		t.Fatal(err)
	}
	if _, err := z.Write(t.Context(), providertest.FirstBatch()); err != nil {
		t.Errorf("beside what a writer left: %v", err)
	}
	if text, err := os.ReadFile(elsewhere); err != nil || len(text) > 0 {
		t.Errorf("written elsewhere: %q, %v", text, err)
	}
	if err := errors.Join(os.Remove(path), syscall.Mkfifo(path, 0o600)); err != nil {
		t.Fatal(err)
	}
	if _, err := z.Read(t.Context(), "example.test.", nil); err == nil || !strings.Contains(err.Error(), "no regular file") {
		t.Errorf("a pipe: %v", err)
	}
}

// A file with other line breaks keeps them, and rota finds its comments in it.
func TestZoneFileLineEnds(t *testing.T) {
	text := strings.ReplaceAll(zoneHead, "\n", "\r\n") + zoneBegin + "\r\nwww.example.test.\t30\tIN\tA\t192.0.2.9\r\n" + zoneEnd
	z, err := parseZone(text, "example.test.")
	if err != nil {
		t.Fatal(err)
	}
	b := providertest.FirstBatch(providertest.AddressChange("www.example.test.", 30, []string{"192.0.2.9"}, []string{"192.0.2.1"}))
	held, err := z.records()
	if err != nil || rest.CheckUnchanged(b, held) != nil {
		t.Fatal(err, rest.CheckUnchanged(b, held))
	}
	got, err := z.edit(b, 2026010101)
	want := strings.Replace(strings.ReplaceAll(zoneHead, "\n", "\r\n"), "2026010100", "2026010101", 1) +
		zoneBegin + "\r\n" + fenceLine + "www.example.test.\t30\tIN\tA\t192.0.2.1\n" + zoneEnd
	if diff := cmp.Diff(want, got); err != nil || diff != "" {
		t.Errorf("%v\n%s", err, diff)
	}
	again, err := parseZone(got, "example.test.")
	if err != nil || !z.same(again, b) {
		t.Errorf("says something else: %v", err)
	}
}

// A zone of 100,000 lines is written while a writer may wait.
func TestZoneFileLarge(t *testing.T) {
	testhelp.Long(t)
	testhelp.NoRace(t)
	z, path := zoneFileAt(t, func() (process.Output, error) { return process.Output{Started: true}, nil })
	var b strings.Builder
	b.WriteString(zoneHead)
	for i := range 100_000 {
		fmt.Fprintf(&b, "h%06d 300 IN A 198.51.100.%d ; by hand\n", i, i%250)
	}
	old := time.Now().Add(-time.Hour)
	if err := errors.Join(os.WriteFile(path, []byte(b.String()), 0o640), os.Chtimes(path, old, old)); err != nil {
		t.Fatal(err)
	}
	if _, err := z.Write(t.Context(), providertest.FirstBatch(providertest.AddressChange("www.example.test.", 30, nil, []string{"192.0.2.1"}))); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(path)
	if err != nil || strings.Count(string(text), "; by hand\n") != 100_000 || !strings.Contains(string(text), "www.example.test.\t30\tIN\tA\t192.0.2.1\n") {
		t.Errorf("%v, %d bytes", err, len(text))
	}
}

// A real NSD answers with the written records after a reload.
func TestZoneFileNSD(t *testing.T) {
	t.Parallel()
	dir, port := t.TempDir(), peers.FreePort(t)
	at := func(name string) string { return filepath.Join(dir, name) }
	write := func(name, text string) {
		if err := os.WriteFile(at(name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	write("example.test.zone", zoneHead+strings.Join(providertest.StoreForeign, "\n")+"\nns.elsewhere.example.test. 5 IN A 192.0.2.99\n")
	write("nsd.conf", fmt.Sprintf(`server:
	ip-address: 127.0.0.1@%d
	username: ""
	chroot: ""
	database: ""
	zonesdir: %q
	pidfile: %q
	xfrdfile: %q
	xfrdir: %q
	zonelistfile: %q
	server-count: 1
remote-control:
	control-enable: yes
	control-interface: %q
zone:
	name: example.test
	zonefile: example.test.zone
`, port, dir, at("pid"), at("xfrd.state"), dir, at("zone.list"), at("ctl")))
	cmd := exec.Command(peers.Program(t, "nsd", "nsd"), "-d", "-c", at("nsd.conf"))
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		cmd.Wait()
	})
	ask := func(name string, typ uint16) *dns.Msg {
		m := new(dns.Msg)
		m.SetQuestion(name, typ)
		answer, _, err := (&dns.Client{Timeout: timeouts.Patient}).Exchange(m, fmt.Sprintf("127.0.0.1:%d", port))
		if err != nil {
			return new(dns.Msg)
		}
		return answer
	}
	addresses := func() (out []string) {
		for _, rr := range ask("www.example.test.", dns.TypeA).Answer {
			data, _ := provider.RData(rr)
			out = append(out, data)
		}
		slices.Sort(out)
		return out
	}
	serial := func() uint32 {
		for _, rr := range ask("example.test.", dns.TypeSOA).Answer {
			return rr.(*dns.SOA).Serial
		}
		return 0
	}
	testhelp.Until(t, "NSD answers", func() bool { return serial() == 2026010100 })
	z, err := New(Options{
		Path: at("example.test.zone"), Reload: []string{peers.Program(t, "nsd-control", "nsd"), "-c", at("nsd.conf"), "reload", "example.test"}, Run: providertest.RunCommand,
	})
	if err != nil {
		t.Fatal(err)
	}
	w := publishtest.NewSource(t, publishtest.Service("www.example.test", "192.0.2.1", "192.0.2.2")).Up("192.0.2.1", "192.0.2.2")
	p := providertest.Run(t, providertest.FastOptions(w, z), 1)
	// While NSD reloads, its old process still answers: what it says is only proof together with the publisher's own word.
	shows := func(want ...string) func() bool {
		return func() bool {
			return providertest.Settled(p.Publisher, w.State().At()) && slices.Equal(addresses(), want)
		}
	}
	testhelp.Until(t, "both addresses", shows("192.0.2.1", "192.0.2.2"))
	first := serial()
	for range 3 {
		w.Down("192.0.2.2")
		testhelp.Until(t, "removal", shows("192.0.2.1"))
		w.Up("192.0.2.2")
		testhelp.Until(t, "return", shows("192.0.2.1", "192.0.2.2"))
	}
	testhelp.Until(t, "six more serials", func() bool { return int32(serial()-first) >= 6 })
	if got := ask("www.example.test.", dns.TypeTXT).Answer; len(got) != 1 || !strings.Contains(got[0].String(), "beside our addresses") {
		t.Errorf("the record beside ours: %v", got)
	}
	if got := ask("_rota.example.test.", dns.TypeTXT).Answer; len(got) != 1 {
		t.Errorf("the fence: %v", got)
	}
	if r := providertest.ReasonCode(p.Publisher); r != "" {
		t.Errorf("a reason: %s", r)
	}
}

func TestAcceptance(t *testing.T) {
	const oneFile = "rota replaces the file in one step, and the server loads all of it or nothing"
	start := func(t *testing.T) *providertest.Store {
		s := zoneFileStore(t)
		s.AddWithoutTTL = func(name, address string) { s.Edit(nil, []string{name + " IN A " + address}) }
		return s
	}
	providertest.Acceptance(t, providertest.Target{Kind: Kind, Start: providertest.OnStore(providertest.WritesInOneStep(start)), Without: map[string]string{
		providertest.RefusedName: oneFile, providertest.RefusedOwner: oneFile, providertest.RefusedDeletion: oneFile,
	}})
}

func TestConformance(t *testing.T) { providertest.StoreConformance(t, zoneFileStore) }

// rrsetOf returns the records of a key, with their lowest TTL.
func rrsetOf(records []rest.Record, k rota.Key) rota.RRset {
	records = slices.DeleteFunc(slices.Clone(records), func(r rest.Record) bool { return r.Key != k })
	s := rota.RRset{Name: k.Name, Type: k.Type, Data: rest.SortedData(records)}
	for i, r := range records {
		if i == 0 || r.TTL < s.TTL {
			s.TTL = r.TTL
		}
	}
	return s
}

// zoneHead begins the zone files of tests, in the ways people write them.
const zoneHead = `$ORIGIN example.test.
$TTL 300 ; five minutes
@	IN SOA ns1 hostmaster (
		2026010100 ; serial: raised by hand
		3600 600 86400 30 )
	IN NS ns1
ns1	IN A 127.0.0.1
`

func zoneFileStore(t *testing.T) *providertest.Store {
	text := zoneHead
	for _, r := range providertest.StoreForeign {
		text += r + "\n"
	}
	path := filepath.Join(t.TempDir(), "example.test.zone")
	old := time.Now().Add(-time.Hour)
	if err := errors.Join(os.WriteFile(path, []byte(text), 0o644), os.Chtimes(path, old, old)); err != nil {
		t.Fatal(err)
	}
	load := func() []string {
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		z, err := parseZone(string(b), "")
		if err != nil {
			t.Fatal(err)
		}
		out := []string{}
		for _, l := range z.lines {
			for _, rr := range l.records {
				if rr.Header().Rrtype != dns.TypeSOA {
					out = append(out, providertest.CanonicalLine(t, rr.String()))
				}
			}
		}
		slices.Sort(out)
		return out
	}
	reload := filepath.Join(filepath.Dir(path), "reloaded")
	return &providertest.Store{
		Backend: func() provider.Backend {
			b, err := New(Options{Path: path, Reload: []string{"/usr/bin/touch", reload}, Run: providertest.RunCommand})
			if err != nil {
				t.Fatal(err)
			}
			return b
		},
		Records: load,
		Edit: func(remove, add []string) {
			z := &Backend{o: Options{Path: path}}
			err := z.locked(t.Context(), func() error {
				b, err := os.ReadFile(path)
				if err != nil {
					return err
				}
				lines := slices.DeleteFunc(strings.Split(string(b), "\n"), func(l string) bool {
					return slices.Contains(remove, strings.ReplaceAll(l, "\t", " "))
				})
				hand := path + ".hand"
				text := strings.Join(append(lines, add...), "\n") + "\n"
				return errors.Join(os.WriteFile(hand, []byte(text), 0o644), os.Chtimes(hand, old, old), os.Rename(hand, path))
			})
			if err != nil {
				t.Fatal(err)
			}
		},
	}
}
