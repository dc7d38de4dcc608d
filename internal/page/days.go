package page

import (
	"fmt"
	"time"

	"github.com/rota-dns/rota/internal/api"
)

// days shows on which days a service had no endpoint that was up.
type days struct {
	States  []string
	Picture strip
	Text    string
}

func newDays(list []api.Day) days {
	var d days
	var down, known time.Duration
	for _, x := range list {
		state := "up"
		switch missing := x.Known - x.Up; {
		case x.Known == 0:
			state = ""
		case x.Up == 0:
			state = "down"
		case missing > 0:
			state = "degraded"
		}
		d.States = append(d.States, state)
		down, known = down+x.Known-x.Up, known+x.Known
	}
	if known == 0 {
		return days{}
	}
	d.Picture = newStrip(d.States, day)
	if d.Text = "At least one endpoint was up for the whole recorded time."; down > 0 {
		d.Text = fmt.Sprintf("All endpoints were down for %s.", lengthText(down))
	}
	return d
}
