package main

import (
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/util/humanize"
)

const availabilityHelp = "The figures are those of the web page. They are calculated from the checks and TTLs " +
	"that this node has observed. The default period is the last 30 days. A date means 00:00 UTC, " +
	"so the day of --until is not a part of the period.\n\n" +
	"MAIN SERVER is the availability without failover: that of the endpoint with the best priority, or the " +
	"average of several such endpoints. Services that no longer exist are not listed."

// availability is what `rota get availability` shows.
func availability() resource {
	r := listOf("availability", "/api/v1/availability", 0,
		[]string{"SERVICE", "AVAILABILITY", "NOT OBSERVED", "LOST", "INCIDENTS", "MAIN SERVER"},
		availabilityRow, func(x api.NameAvailability) string { return x.Service })
	r.warnings, r.isLegend = availabilityNotes, true
	r.extend = func(c *cobra.Command) func(url.Values, []string) {
		c.Use, c.Args, c.Aliases = c.Use+" [NAME...]", cobra.ArbitraryArgs, nil
		c.Long = c.Short + ".\n\n" + availabilityHelp
		c.Example = "  rota get availability --since 2027-01-01 --until 2027-02-01\n" +
			"  rota get availability www.example.org --since 7d -o json"
		addPeriod := periodFlags(c)
		return func(q url.Values, names []string) {
			addPeriod(q)
			q["name"] = names
		}
	}
	return r
}

func availabilityRow(x api.NameAvailability, _ time.Time) []string {
	lost, mainServer, incidents := "", "", strconv.Itoa(x.Incidents)
	if x.Percent != nil {
		lost = wholeSeconds(x.Unavailable).String()
	}
	if x.Inexact {
		lost = "about " + lost
	}
	if x.Main.Count > 0 {
		mainServer = api.PercentText(x.Main.Percent)
	}
	if x.Main.Count > 1 {
		mainServer += fmt.Sprintf(" (average of %d)", x.Main.Count)
	}
	if x.AtLeast {
		incidents = "at least " + incidents
	}
	return []string{x.Service, x.Text(), humanize.Span(wholeSeconds(x.Unobserved)), lost, incidents, mainServer}
}

// wholeSeconds rounds a duration, but never to zero.
func wholeSeconds(d time.Duration) time.Duration {
	if d <= 0 {
		return 0
	}
	return max(d.Round(time.Second), time.Second)
}

// availabilityNotes names the period, and explains the marks that the table has.
func availabilityNotes(answer []byte) (string, error) {
	var report api.AvailabilityReport
	if err := json.Unmarshal(answer, &report); err != nil {
		return "", err
	}
	since, until := report.Since.Format(time.DateTime), report.Until.Format(time.DateTime)
	notes := fmt.Sprintf("The period is from %s until %s UTC.\n", since, until)
	if slices.ContainsFunc(report.Items, func(x api.NameAvailability) bool { return x.Unobserved > 0 }) {
		notes += "The percentages leave out the time that this node has not observed.\n"
	}
	if slices.ContainsFunc(report.Items, func(x api.NameAvailability) bool { return x.Assumed }) {
		notes += "≤ means that this node did not read the DNS during a failure, so the real figure may be lower.\n"
	}
	if slices.ContainsFunc(report.Items, func(x api.NameAvailability) bool { return x.Inexact }) {
		notes += "\"about\" means that rota knows only the sum of the losses around an end of the period. Whole months are exact.\n"
	}
	if slices.ContainsFunc(report.Items, func(x api.NameAvailability) bool { return x.AtLeast }) {
		notes += "\"at least\" means that rota had no room to store all incidents, or all names of a large incident.\n"
	}
	return notes, nil
}
