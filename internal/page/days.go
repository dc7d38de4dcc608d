package page

import (
	"fmt"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/api"
)

// days shows on which days a service had no endpoint that was up. It begins with the first recorded day.
type days struct {
	States  []string
	Picture bars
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
	d.States = d.States[slices.IndexFunc(d.States, func(state string) bool { return state != "" }):]
	d.Picture = joinedBars(d.States, 1, day, func(int, int) string { return "" })
	if d.Text = "At least one endpoint was up for the whole recorded time."; down > 0 {
		d.Text = fmt.Sprintf("All endpoints were down for %s.", lengthText(down))
	}
	return d
}
