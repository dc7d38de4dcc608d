package dnssec

import (
	"hash/fnv"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// Day is a number of days since 1970, in UTC.
type Day int32

const (
	signatureDays Day = 21   // how long a signature lasts
	renewalDays   Day = 7    // each day renews one of so many parts of the names
	maxClockDays  Day = 3650 // times of signatures can be compared only within 68 years (RFC 4034 §3.1.5)
)

// SecondsPerDay is the length of a Day.
const SecondsPerDay = 24 * 60 * 60

// DayOf returns the day of a time.
func DayOf(t time.Time) Day { return Day(t.Unix() / SecondsPerDay) }

// Time returns the beginning of the day.
func (d Day) Time() time.Time { return time.Unix(int64(d)*SecondsPerDay, 0).UTC() }

// SigningDays are the days of renewal from which a node takes inceptions and expirations. Usually both are SignedZone.Day, so all nodes make the same signatures.
type SigningDays struct{ From, To Day }

// DaysAt returns the days for a node with this wall clock. They change only at full hours. If clock and state are far apart, there is no leader, or one of
// their clocks is wrong. The node cannot know which, so its signatures are valid by both, and have 7 days left.
func (z *SignedZone) DaysAt(now time.Time) SigningDays {
	return SigningDays{
		From: max(min(z.Day, DayOf(now.Add(time.Hour))), z.Day-maxClockDays),
		To:   min(max(z.Day, DayOf(now)-renewalDays), z.Day+maxClockDays),
	}
}

// Validity returns the times of a name's signatures, as in an RRSIG record.
func (d SigningDays) Validity(n rota.Name) (inception, expiration uint32) {
	h := fnv.New32a()
	h.Write([]byte(n))
	part := Day(h.Sum32() % uint32(renewalDays))
	renewed := func(d Day) Day { return d - ((d+part)%renewalDays+renewalDays)%renewalDays }
	return uint32(renewed(d.From).Time().Add(-time.Hour).Unix()), uint32((renewed(d.To) + signatureDays).Time().Unix())
}

// Expires returns the earliest expiration that any name can have.
func (d SigningDays) Expires() time.Time { return (d.To - renewalDays + 1 + signatureDays).Time() }
