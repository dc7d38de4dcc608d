package node

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/status"
)

// Every kind of problem can be told, except that a service has no verdicts yet, and that somebody removed it from the configuration.
func TestEveryKindCanBeTold(t *testing.T) {
	field, _ := reflect.TypeFor[status.Problem]().FieldByName("Kind")
	c := parsed(t, `node: {data_dir: %q}
services: {}
notify: [{type: command, command: [cat], on: [service_down, service_panic, service_degraded, too_many_up, failover, failback_waits, failover_not_ready, publish_failed, change_held, dns_differs, undecided, frozen, vantage_silent, node_trouble]}]
`, t.TempDir())
	told := status.KindsOn(c.Receivers[0].Words())
	for _, word := range (&config.Receiver{On: []string{"all"}}).Words() {
		if len(status.KindsOn([]string{word})) == 0 {
			t.Errorf("%s stands for no kind", word)
		}
	}
	for _, kind := range strings.Split(field.Tag.Get("enum"), ",") {
		if kind != "warmup" && kind != "removed" && !slices.Contains(told, kind) {
			t.Errorf("no word of notify.on stands for %s", kind)
		}
	}
}
