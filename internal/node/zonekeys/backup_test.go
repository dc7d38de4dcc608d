package zonekeys

import (
	"encoding/json"
	"testing"
)

func TestBackupKeepsTheLastCopy(t *testing.T) {
	old, fresh := keysByZone{zone: {must(generate(13))}}, keysByZone{zone: {must(generate(13))}}
	for i, c := range []struct {
		current, retired keysByZone
		ok               bool
	}{{old, nil, true}, {fresh, old, true}, {fresh, nil, false}} {
		dir := t.TempDir()
		if err := must(Open(dir)).write(c.current, c.retired); err != nil {
			t.Fatal(err)
		}
		if err := CheckReplaceable(dir, must(json.Marshal(old))); (err == nil) != c.ok {
			t.Errorf("%d: %v", i, err)
		}
	}
}
