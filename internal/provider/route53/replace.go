package route53

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/route53/types"

	"github.com/rota-dns/rota/internal/provider"
)

// listedSet is a record set as Route 53 has listed it.
type listedSet types.ResourceRecordSet

// RoutingRecord returns the set in the JSON of the AWS CLI. The sets of a traffic policy are refused: Amazon would go on charging for its instance.
func (s *listedSet) RoutingRecord() (r provider.RoutingRecord, ok bool) {
	var fields map[string]any
	all, err := json.Marshal(s)
	if s.TrafficPolicyInstanceId != nil || err != nil || json.Unmarshal(all, &fields) != nil {
		return r, false
	}
	dropUnset(fields)
	r.Original, err = json.Marshal(fields)
	for _, v := range s.ResourceRecords {
		r.Data = append(r.Data, aws.ToString(v.Value))
	}
	if s.AliasTarget != nil {
		r.Data = append(r.Data, "alias "+aws.ToString(s.AliasTarget.DNSName))
	}
	for _, shown := range []string{"Name", "Type", "ResourceRecords", "AliasTarget"} {
		delete(fields, shown)
	}
	r.Rule = describeFields(fields)
	return r, err == nil
}

// dropUnset removes the fields that Route 53 has not sent. The AWS CLI refuses them.
func dropUnset(fields map[string]any) {
	maps.DeleteFunc(fields, func(_ string, v any) bool {
		switch v := v.(type) {
		case map[string]any:
			dropUnset(v)
		case []any:
			return len(v) == 0
		}
		return v == nil || v == ""
	})
}

// describeFields uses Amazon's names, so that it needs no list of routing policies.
func describeFields(fields map[string]any) string {
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		if inner, ok := fields[name].(map[string]any); ok {
			parts = append(parts, describeFields(inner))
		} else {
			parts = append(parts, fmt.Sprint(name, " ", fields[name]))
		}
	}
	return strings.Join(parts, ", ")
}

// deletions deletes sets by the text that was saved of them. Route 53 wants all values of a set for that, so it deletes only what that text can restore.
func deletions(replaced []provider.RoutedRRset) (out []types.Change, err error) {
	for _, set := range replaced {
		for _, r := range set.Records {
			c := types.Change{Action: types.ChangeActionDelete}
			if err := json.Unmarshal(r.Original, &c.ResourceRecordSet); err != nil {
				return nil, fmt.Errorf("%s: %w", set.Key, err)
			}
			out = append(out, c)
		}
	}
	return out, nil
}
