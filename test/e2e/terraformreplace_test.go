//go:build linux

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// Three machines behind ten names in BIND are replaced by one apply, with the default settings. The new machines boot
// one after the other. Clients behind a resolver lose no request.
func TestTerraformReplacesAllMachines(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	const count = 10
	l := newDeployLab(t, "")
	resolver := l.machine("resolver")
	peers.StartUnbound(t, resolver.at(), zoneName, []string{l.bindAt.addr})
	old, next := l.endpoints, []*endpoint{l.endpoint("new1"), l.endpoint("new2"), l.endpoint("new3")}
	resources := func(machines []*endpoint) string {
		return fmt.Sprintf(`resource "terraform_data" "machine" {
  count            = 3
  input            = [%q, %q, %q][count.index]
  triggers_replace = %[1]q
  lifecycle { create_before_destroy = true }
}
resource "rota_service" "many" {
  count     = %[4]d
  name      = "s${count.index}.%s"
  check     = "http://{}/health"
  endpoints = terraform_data.machine[*].output
  wait      = "moved"
}
`, machines[0].addr, machines[1].addr, machines[2].addr, count, zoneName)
	}
	var want []string
	for _, e := range next {
		e.kill()
		want = append(want, e.addr)
	}
	slices.Sort(want)
	l.apply(resources(old), "13 added")

	l.onLine = func(line string) {
		var i int
		if _, err := fmt.Sscanf(line, "terraform_data.machine[%d]", &i); err != nil {
			return
		}
		if strings.Contains(line, "Creation complete") {
			bootAfter(t, next[i], time.Duration(10+5*i)*time.Second)
		} else if strings.Contains(line, "Destruction complete") {
			old[i].kill()
		}
	}
	var client sync.WaitGroup
	var done atomic.Bool
	var sent int
	var lost []error
	defer client.Wait()
	defer done.Store(true)
	client.Go(func() {
		for ; !done.Load(); time.Sleep(100 * time.Millisecond) {
			curl := fmt.Sprintf("curl -fsS --noproxy '*' --max-time 20 http://s%d.%s", sent%count, zoneName)
			sent++
			if _, err := l.client.shell(resolver.addr, nil, curl); err != nil {
				lost = append(lost, err)
			}
		}
	})
	began := time.Now()
	l.apply(resources(next), "3 added, 10 changed, 3 destroyed")
	took := time.Since(began)
	time.Sleep(5 * time.Second) // each name is requested again after the old machines have gone
	done.Store(true)
	client.Wait()

	t.Logf("the apply took %v, and %d of %d requests were lost", took.Round(time.Second), len(lost), sent)
	if len(lost) > 0 {
		t.Fatal(lost[0])
	}
	for _, e := range old {
		if _, err := l.client.get("http://" + e.addr); err == nil {
			t.Errorf("%s was not destroyed, so the test cannot notice lost requests", e.name)
		}
	}
	for i := range count {
		l.bindHas(fmt.Sprintf("s%d.%s", i, zoneName), want...)
	}
}

// bindSerial returns the serial of the zone, which grows with each write.
func (l *tofuLab) bindSerial() uint32 {
	l.t.Helper()
	var reply *dns.Msg
	var err error
	l.client.within(func() { reply, err = dns.Exchange(new(dns.Msg).SetQuestion(zoneName+".", dns.TypeSOA), l.bind.Addr()) })
	if err != nil || len(reply.Answer) == 0 {
		l.t.Fatalf("BIND gives no SOA record: %v", err)
	}
	return reply.Answer[0].(*dns.SOA).Serial
}

// Terraform replaces a resource whose creation has failed. Only a destroy or a new name may remove its records.
func TestTerraformReplacesInPlace(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	l := newDeployLab(t, "")
	const name, rightPort, wrongPort = "shop." + zoneName, 80, 81
	first, second := l.endpoints[0].addr, l.endpoints[1].addr
	shop := func(port int, more string) string {
		return fmt.Sprintf(`resource "rota_service" "shop" {
  name      = %q
  check     = "http://{}:%d/health"
  endpoints = [%q]
  ttl       = 1
  wait      = "answered"
  %s
}
`, name, port, first, more)
	}
	patient := func(text string) { l.save("main.tf", text+`provider "rota" { wait_timeout = "1m" }`) }
	impatient := func(text string) { l.save("main.tf", text+`provider "rota" { wait_timeout = "1s" }`) }
	withoutWrite := func(command string, code int, want ...string) {
		t.Helper()
		before := l.bindSerial()
		l.tofu(command, code, want...)
		if l.bindSerial() != before {
			t.Fatalf("tofu %s has changed the zone", command)
		}
		l.wantServices(1)
	}
	failToCreate := func(text, name string) {
		t.Helper()
		impatient(text)
		l.tofu("apply -auto-approve", 1, "is not up yet")
		eventually(t, "BIND has "+name, func() bool {
			got, _ := askFrom(l.client, l.bind.Addr(), name, dns.TypeA)
			return len(got) > 0
		})
	}

	failToCreate(shop(wrongPort, ""), name)
	withoutWrite("apply -auto-approve", 1, "is tainted", "is not up yet") // it waits again, although nothing has changed
	patient(strings.Replace(shop(rightPort, ""), "shop.", "SHOP.", 1))
	l.tofu("plan -out=saved", 0, "is tainted")
	withoutWrite("apply saved", 0, "1 added, 0 changed, 1 destroyed")
	l.tofu("plan -detailed-exitcode", 0)
	withoutWrite("apply -auto-approve -replace=rota_service.shop", 0, "1 destroyed")

	// rota refuses a value that only the apply knows. The state must not lose the service.
	patient(shop(rightPort, "interval = terraform_data.late.output") + `resource "terraform_data" "late" { input = "soon" }` + "\n")
	withoutWrite("apply -auto-approve -replace=rota_service.shop", 1, "Cannot create", "soon")
	patient(shop(rightPort, ""))
	withoutWrite("apply -auto-approve", 0)

	patient(shop(rightPort, "lifecycle { ignore_changes = [endpoints] }") + fmt.Sprintf(`resource "rota_endpoint" "web" {
  service = rota_service.shop.name
  address = %q
  wait    = "answered"
}
`, second))
	l.tofu("apply -auto-approve", 0, "1 added")
	l.tofu("taint rota_endpoint.web", 0)
	withoutWrite("apply -auto-approve", 0, "is tainted")
	l.tofu("destroy -auto-approve", 0, "2 destroyed")
	l.bindHas(name)

	failToCreate(shop(wrongPort, ""), name)
	failToCreate(strings.Replace(shop(wrongPort, ""), "shop.", "store.", 1), "store."+zoneName)
	l.bindHas(name)
	patient(shop(wrongPort, ""))
	l.tofu("destroy -auto-approve", 0, "1 destroyed")
	l.bindHas("store." + zoneName)
	l.wantServices(0)
}
