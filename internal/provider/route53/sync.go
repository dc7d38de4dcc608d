package route53

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/route53"
	"github.com/aws/aws-sdk-go-v2/service/route53/types"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/rest"
	"github.com/rota-dns/rota/internal/rota"
)

// Route 53 accepts a change before all its name servers have it, which usually takes less than a minute. The next write does not wait for that,
// because it may remove another endpoint that is down. The status of the change is checked in the background and shown in the notes of the zone.

// Times of these checks.
const (
	syncFirstCheck   = 5 * time.Second // after the change; doubled each time
	syncLongestPause = time.Minute
	syncWithin       = 15 * time.Minute
)

// route53Sync is the status of the newest change of a zone.
type route53Sync struct {
	made time.Time
	done time.Time // when all servers had it; zero: not yet
}

// watch checks in the background when all name servers of Route 53 have a change. It ends when there is a newer
// change.
func (d *driver) watch(zone rota.Name, c *types.ChangeInfo) {
	mine := &route53Sync{made: time.Now()}
	if c.Status == types.ChangeStatusInsync {
		mine.done = mine.made
	}
	d.mu.Lock()
	d.syncs[zone] = mine
	d.mu.Unlock()
	if mine.done.IsZero() {
		go d.waitForSync(zone, mine, strings.TrimPrefix(aws.ToString(c.Id), "/change/"))
	}
}

func (d *driver) waitForSync(zone rota.Name, mine *route53Sync, id string) {
	ctx, cancel := context.WithTimeout(provider.WithPurpose(context.Background(), provider.PurposeRoutine), syncWithin)
	defer cancel()
	for pause := syncFirstCheck; ; pause = min(2*pause, syncLongestPause) {
		t := time.NewTimer(pause)
		select {
		case <-ctx.Done():
			t.Stop()
			return
		case <-t.C:
		}
		d.mu.Lock()
		newest := d.syncs[zone] == mine
		d.mu.Unlock()
		if !newest {
			return
		}
		answer, err := route53Call(ctx, d, false, d.api.GetChange, &route53.GetChangeInput{Id: &id})
		denied, ok := errors.AsType[*provider.Reason](err)
		d.mu.Lock()
		switch {
		case d.syncs[zone] != mine:
		case err == nil && answer.ChangeInfo != nil && answer.ChangeInfo.Status == types.ChangeStatusInsync:
			mine.done = time.Now()
		case ok && denied.Code == provider.CodeDenied: // the credentials may write, but not read the status
			delete(d.syncs, zone)
		default:
			d.mu.Unlock()
			continue
		}
		d.mu.Unlock()
		return
	}
}

// Notes returns the status of the newest change.
func (d *driver) Notes(zone rota.Name) []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	s := d.syncs[zone]
	if s == nil {
		return nil
	}
	now := time.Now()
	if s.done.IsZero() {
		return []string{fmt.Sprintf("not all name servers of Route 53 have the change of %s yet", rest.FormatTime(s.made, now))}
	}
	return []string{fmt.Sprintf("all name servers of Route 53 have the change of %s since %s", rest.FormatTime(s.made, now), rest.FormatTime(s.done, now))}
}
