package api

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"reflect"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/rota-dns/rota/internal/rota"
)

type (
	noInput struct{}

	// NameInput names a service.
	NameInput struct {
		Name string `path:"name" maxLength:"300" doc:"Domain name."`
	}

	// FilterInput selects endpoints.
	FilterInput struct {
		Match string   `query:"match" maxLength:"300" doc:"SERVICE, SERVICE/ADDRESS, ADDRESS, HOST, site:NAME or label:KEY=VALUE."`
		Label []string `query:"label,explode" maxItems:"20" doc:"KEY=VALUE; all must hold."`
	}

	// LimitInput selects events by their index.
	LimitInput struct {
		After uint64 `query:"after" doc:"Only what happened after the event with this index."`
		Limit int    `query:"limit" minimum:"1" maximum:"10000" default:"200" doc:"At most this many, the newest."`
	}

	// ExplainInput selects the answer to explain.
	ExplainInput struct {
		Name   string `query:"name" required:"true" minLength:"1" maxLength:"300" doc:"Domain name of a service."`
		Type   string `query:"type" default:"A" enum:"A,AAAA,a,aaaa"`
		Client string `query:"client" maxLength:"60" doc:"Address or prefix of a client: explain what this one gets."`
	}
)

// RawInput is for handlers that read the request itself: huma sees only the first line of a field, and no YAML.
type RawInput struct {
	request *http.Request
	writer  http.ResponseWriter
}

// Resolve implements huma.Resolver.
func (in *RawInput) Resolve(ctx huma.Context) []error {
	in.request, in.writer = humago.Unwrap(ctx)
	return nil
}

// maxDepth limits the nesting of a request body.
const maxDepth = 16

// maxValues limits the values of a request body, at all levels together. huma collects a fault for each wrong value
// before it answers, so this also limits the memory of a refusal. The largest request, an instruction, has two lists of
// 20,000 names.
const maxValues = 50_000

// unmarshal parses exactly one JSON value. It refuses invalid UTF-8, duplicate keys, deep nesting and trailing data,
// which parsers may understand differently.
func unmarshal(data []byte, into any) error {
	if err := strict(data); err != nil {
		return err
	}
	return json.Unmarshal(data, into)
}

func strict(data []byte) error {
	if !utf8.Valid(data) {
		return errors.New("the body is not valid UTF-8")
	}
	d := json.NewDecoder(bytes.NewReader(data))
	d.UseNumber()
	room := maxValues
	if err := strictValue(d, 0, &room); err != nil {
		return err
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return errors.New("the body holds more than one value")
	}
	return nil
}

// strictValue reads one value. room is the number of values that the body may still have.
func strictValue(d *json.Decoder, depth int, room *int) error {
	*room--
	if *room < 0 {
		return fmt.Errorf("the body has more than %d values", maxValues)
	}
	if depth > maxDepth {
		return fmt.Errorf("the body nests deeper than %d levels", maxDepth)
	}
	t, err := d.Token()
	if err != nil {
		return err
	}
	delim, ok := t.(json.Delim)
	if !ok {
		return nil
	}
	seen := map[string]bool{}
	for d.More() {
		if delim == '{' {
			k, err := d.Token()
			if err != nil {
				return err
			}
			key, _ := k.(string)
			if seen[key] {
				return fmt.Errorf("the key %.40q appears twice", key)
			}
			seen[key] = true
		}
		if err := strictValue(d, depth+1, room); err != nil {
			return err
		}
	}
	_, err = d.Token()
	return err
}

// checkLengths returns an error if a text or list in a struct is longer than its tag maxLength or maxItems allows. huma has checked this for requests of the
// API, but not for those of pages.
func checkLengths(in any) error {
	v := reflect.ValueOf(in)
	for i := range v.NumField() {
		f, field := v.Type().Field(i), v.Field(i)
		var length int
		tag := f.Tag.Get("maxLength")
		switch field.Kind() {
		case reflect.String:
			length = utf8.RuneCountInString(field.String())
		case reflect.Slice:
			length, tag = field.Len(), f.Tag.Get("maxItems")
		}
		if most, err := strconv.Atoi(tag); err == nil && length > most {
			return statusError(http.StatusUnprocessableEntity, "%s is too long: want at most %d, not %d", strings.ToLower(f.Name), most, length)
		}
	}
	return nil
}

// day is the longest unit of a duration in a request.
const day = 24 * time.Hour

// parseLife parses a duration in a request. An empty text means a day.
func parseLife(s string) (time.Duration, error) {
	if s == "" {
		return day, nil
	}
	d, err := parseDuration(s)
	if err != nil || d <= 0 || d > rota.MaxOverride {
		return 0, statusError(http.StatusUnprocessableEntity, "for %q: want a duration such as 90s, 2h or 3d, above 0 and at most 366d", s)
	}
	return d, nil
}

// parseDuration is time.ParseDuration with whole days.
func parseDuration(s string) (time.Duration, error) {
	if days, ok := strings.CutSuffix(s, "d"); ok {
		n, err := strconv.ParseUint(days, 10, 16)
		return time.Duration(n) * day, err
	}
	return time.ParseDuration(s)
}

func optionalDuration(key, value string) (time.Duration, error) {
	if value == "" {
		return 0, nil
	}
	d, err := parseLife(value)
	if err != nil {
		return 0, statusError(http.StatusUnprocessableEntity, "%s %q: want a duration such as 30m or 2h, above 0 and at most 366d", key, value)
	}
	return d, nil
}

// parsePast reads a time, a date in UTC, the last time of day such as 10:46Z, which `rota status` prints, or how long ago it was.
func parsePast(parameter, text string, now time.Time) (time.Time, error) {
	for _, layout := range []string{time.RFC3339, time.DateOnly} {
		if t, err := time.Parse(layout, text); err == nil {
			return t, nil
		}
	}
	if t, err := time.Parse("15:04Z07:00", text); err == nil {
		y, m, d := now.UTC().Date()
		t = time.Date(y, m, d, t.UTC().Hour(), t.UTC().Minute(), 0, 0, time.UTC)
		if t.After(now) {
			t = t.AddDate(0, 0, -1)
		}
		return t, nil
	}
	d, err := parseDuration(text)
	if err != nil || d <= 0 {
		return time.Time{}, statusError(http.StatusUnprocessableEntity, "%s %q: want a duration such as 30m, 2h or 3d, "+
			"or a time such as 10:46Z, 2026-12-01 or 2026-12-01T01:00:00Z", parameter, text)
	}
	return now.Add(-d), nil
}
