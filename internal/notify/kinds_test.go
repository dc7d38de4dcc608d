package notify

import (
	"context"
	"reflect"
	"testing"

	"github.com/rota-dns/rota/internal/util/process"
)

// A configuration never changes, so a Sender that has state or a runner must not be its settings.
func TestEveryKindHasASender(t *testing.T) {
	for _, k := range Kinds() {
		s := k.New()
		sender := NewSender(s, func(context.Context, process.Command) (process.Output, error) { return process.Output{}, nil })
		if !reflect.DeepEqual(s, k.New()) {
			t.Errorf("%s: NewSender changed the settings", k.Type)
		}
		if p, ok := sender.(*PagerDuty); ok && p == s {
			t.Error("PagerDuty keeps what it has sent in the settings")
		}
		if c, ok := sender.(*CommandSender); ok && c.Run == nil {
			t.Error("a command has no runner")
		}
	}
}
