//go:build linux

package e2e

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

const tofuShop = "shop.lb.example.org"

// The example of the guide is created, changed, repaired, imported, moved to the file and back, and destroyed.
func TestTerraform(t *testing.T) {
	testhelp.Parallel(t)
	l, port := newTofuLab(t), peers.FreePort(t, three...)
	startThree(t, port)
	l.initialize()
	_, shop := l.guideExample()
	shop = strings.NewReplacer("192.0.2.10", three[0], "192.0.2.11", three[1], "{}", fmt.Sprint("{}:", port)).Replace(shop)

	l.save("main.tf", strings.Replace(shop, "priority", "priorty", 1))
	l.tofu("plan", 1, `unknown key "priorty"`, `did you mean "priority"`)
	l.apply(shop, "1 added")
	l.allAnswer(tofuShop, three[0])

	l.nodes[1].rota("service", "put", tofuShop+"/"+three[2])
	l.apply(shop, `- "`+three[2], "1 changed")
	l.tofu("state rm rota_service.shop", 0)
	l.tofu("apply -auto-approve", 1, "rota has this service already")
	l.tofu("import rota_service.shop "+tofuShop, 0)
	l.tofu("plan -detailed-exitcode", 0)

	eventually(t, "the standby is up, so that a drain is accepted", func() bool {
		_, err := l.nodes[2].try("drain", tofuShop+"/"+three[0], "--reason", "new disks")
		return err == nil
	})
	l.allAnswerDuring(tofuShop, three[1], func() {
		l.apply(strings.Replace(shop, "= 30", "= 20", 1), "30 -> 20", "0 added, 1 changed, 0 destroyed")

		l.reloadWith(fmt.Sprintf(`services: {%s: {endpoints: [%s, {address: %s, priority: 2}], check: "http://{}:%d/health"}}`, tofuShop, three[0], three[1], port))
		l.apply("", "1 destroyed")
		l.save("main.tf", shop)
		l.tofu("plan", 1, "is in the configuration file", "take_over")
		l.apply(strings.Replace(shop, "ttl", "take_over = true\nttl", 1), "1 added", "counts when you remove it there")
		l.reloadWith("")
		l.apply(shop, "1 changed")
	})
	l.tofu("destroy -auto-approve", 0, "1 destroyed", "will remove the records of that name", "add a `moved` block")
	l.wantServices(0)
}

// Modules have typed variables, nulls, secrets, and values that only the apply knows.
func TestTerraformValues(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	l, port := newTofuLab(t), peers.FreePort(t, three...)
	startThree(t, port)
	l.initialize()
	text := fmt.Sprintf(`
variable "endpoints" {
  type    = list(object({ address = string, weight = optional(number) }))
  default = [{ address = "127.0.0.2" }, { address = "127.0.0.3", weight = 2 }]
}
variable "unset" {
  type    = map(string)
  default = null
}
resource "terraform_data" "machine" { input = "127.0.0.4" }
resource "rota_service" "typed" {
  name      = "Typed.lb.example.org."
  endpoints = var.endpoints
  labels    = tomap({ team = "web" })
  policy    = var.unset
  check     = { type = "http", port = %d, host = null, json = { "/error" = null, "/load" = [0.1, null] } }
}
resource "rota_service" "late" {
  name      = "late.lb.example.org"
  endpoints = toset([terraform_data.machine.output, "127.0.0.2"])
  check     = { type = "http", port = %[1]d, path = sensitive("/health?token=first-secret") }
}
`, port)
	l.apply(text, "3 added")
	text = strings.NewReplacer("first-secret", "second-secret", "127.0.0.4", "127.0.0.3", `"web"`, `"shop"`).Replace(text)
	l.apply(text, "3 changed")
	l.nodes[0].rota("service", "delete", "late.lb.example.org")
	l.apply(text, "1 added")
	text = strings.Replace(text, "late.lb", "*.late.lb", 1)
	text = strings.Replace(text, "path =", `host = "example.org", path =`, 1)
	l.apply(text, "1 added, 0 changed, 1 destroyed")

	text = strings.Replace(text, `"shop"`, `"mail"`, 1)
	l.save("main.tf", text)
	l.tofu("plan -out=saved", 0)
	l.nodes[0].rota("service", "put", "typed.lb.example.org/127.0.0.4")
	l.tofu("apply saved", 1, "since the plan was made")
	l.apply(strings.Replace(text, "policy ", "lifecycle { ignore_changes = [endpoints] }\npolicy ", 1), "1 changed")
	l.apply(text, `- "127.0.0.4"`, "1 changed")

	l.tofu("state rm rota_service.typed", 0)
	// An import cannot know the form of the values, so the first apply writes that into the state.
	l.apply(text+"import {\nto = rota_service.typed\nid = \"typed.lb.example.org\"\n}\n", "1 imported, 0 added, 1 changed, 0 destroyed")
}

// After an import, a resource has the form of its configuration, although rota stores equal values in another form.
func TestTerraformFormAfterImport(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	l := newTofuLab(t)
	l.initialize()
	const text = `
resource "terraform_data" "machine" {
  input            = "127.0.0.2"
  triggers_replace = "first image"
}
resource "rota_service" "shop" {
  name      = "shop.lb.example.org"
  endpoints = toset([{ address = terraform_data.machine.output }])
  labels    = tomap({ host = terraform_data.machine.output })
}
`
	importAgain := func() {
		l.tofu("state rm rota_service.shop", 0)
		l.tofu("import rota_service.shop "+tofuShop, 0)
	}
	l.apply(text, "2 added")
	importAgain()
	replaced := strings.Replace(text, "first", "second", 1) // the address is unknown in the plan, and then the same
	l.apply(replaced, "1 added, 1 changed, 1 destroyed")
	importAgain()
	l.apply(replaced+`output "all" { value = join(" ", rota_service.shop.endpoints[*].address) }`, `all = "127.0.0.2"`)
}

// While 200 services are created, changed and destroyed, the leader dies each time, and every 20th reply is lost.
func TestTerraformLosesTheLeader(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	const count = 200
	l := newTofuLab(t)
	l.initialize()
	applyWithFaults := func(resources, want string) {
		t.Helper()
		leader := l.leader(l.nodes...)
		var changes atomic.Int32
		killed := make(chan struct{})
		l.loseReply.Store(new(func() bool {
			n := changes.Add(1)
			if n == count/2 {
				leader.kill()
				close(killed)
			}
			return n%20 == 0
		}))
		l.apply(resources, want)
		<-killed
		leader.start()
	}
	for i, want := range []string{"200 added, 0 changed", "0 added, 200 changed"} {
		applyWithFaults(fmt.Sprintf(`resource "rota_service" "many" {
  count     = %d
  name      = "s${count.index}.lb.example.org"
  endpoints = [%q]
}`, count, three[i]), want)
		for s := range count {
			l.allAnswer(fmt.Sprintf("s%d.lb.example.org", s), three[i])
		}
	}
	applyWithFaults("", "200 destroyed")
	l.wantServices(0)
}
