package config

import (
	"net/netip"
	"reflect"
	"regexp"
	"slices"
	"testing"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/rota-dns/rota/internal/notify"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/text"
)

// A field that no key is bound to can be neither set nor shown.
func TestEveryFieldHasAKey(t *testing.T) {
	for _, c := range []struct {
		of     any
		table  string
		keys   []field
		byHand []string // fields that are read and written by hand, or by another table
	}{
		{Node{}, "nodeKeys", nodeKeys, nil},
		{Log{}, "logKeys", logKeys, nil},
		{Metrics{}, "metricsKeys", metricsKeys, nil},
		{API{}, "apiKeys", apiKeys, []string{"AnonymousActs"}},
		{APIProxy{}, "apiProxyKeys", apiProxyKeys, nil},
		{Token{}, "tokenKeys", tokenKeys, nil},
		{Cluster{}, "clusterKeys", clusterKeys, nil},
		{Agent{}, "agentKeys", agentKeys, nil},
		{Healthagent{}, "healthagentKeys", healthagentKeys, nil},
		{rota.RegisterTemplate{}, "registerKeys", slices.Concat(registerKeys, hostRecordKeys), []string{"Service"}},
		{rota.Reverse{}, "reverseKeys", reverseKeys, nil},
		{rota.KubernetesSource{}, "kubernetesKeys", kubernetesKeys, []string{"StatusPublish", "OwnZones", "Service", "Endpoint", "Timing", "Apexes", "NamesWithRecords"}},
		{rota.FileSource{}, "fileKeys", slices.Concat(fileKeys, srvSourceKeys), []string{"Service", "Endpoint", "Ports", "Timing", "SRV"}},
		{rota.NameTemplate{}, "aliasKeys", aliasKeys, nil},
		{rota.NameGrant{}, "grantKeys", grantKeys, nil},
		{rota.Check{}, "checkKeys", checkKeys, []string{"Name", "Kind", "Timing", "Upgrade", "NeedsAllRules"}},
		{rota.Timing{}, "timingKeys", timingKeys, nil},
		{rota.Use{}, "useKeys", append(slices.Clone(useKeys), checkMonitorKey), []string{"Check"}},
		{rota.Endpoint{}, "endpointKeys", endpointKeys, []string{"Checks", "Conditions", "FollowsTarget", "ConditionsOf"}},
		{rota.Service{}, "serviceKeys", slices.Concat(configuredKeys, serviceKeys), []string{"Name", "Endpoints", "ByName", "SameAs", "Namespace", "RemovalDelay"}},
		{rota.Site{}, "siteKeys", siteKeys, []string{"Name", "Publishers"}},
		{rota.DerivedRecords{}, "recordsKeys", recordsKeys, nil},
		{rota.HTTPSRecord{}, "httpsKeys", httpsKeys, nil},
		{rota.SRVRecord{}, "srvKeys", srvKeys, nil},
		{rota.Policy{}, "policyKeys", policyKeys, nil},
		{rota.Safety{}, "safetyKeys", safetyKeys, []string{"FailOpenBelowSet", "MaxChangeSet"}},
		{rota.MaxChange{}, "maxChangeKeys", maxChangeKeys, nil},
		{rota.Quorum{}, "vantageKeys", vantageKeys, []string{"Written"}},
		{RateLimit{}, "rateLimitKeys", rateLimitKeys, nil},
		{Ownership{}, "ownershipKeys", ownershipKeys, nil},
		{Receiver{}, "commonReceiverKeys", commonReceiverKeys, []string{"Type", "Settings"}},
		{rota.Window{}, "maintenanceKeys", maintenanceKeys, []string{"Every", "Shifts"}},
	} {
		typ := reflect.TypeOf(c.of)
		for i := range typ.NumField() {
			v := reflect.New(typ)
			before := asText(t, mapOf().write(c.keys, v.Interface()))
			set(t, v.Elem().Field(i))
			if name := typ.Field(i).Name; !slices.Contains(c.byHand, name) && asText(t, mapOf().write(c.keys, v.Interface())) == before {
				t.Errorf("no key is bound to the field %s of %s: add a row to %s", name, typ, c.table)
			}
		}
	}
}

func asText(t *testing.T, m *mapping) string {
	t.Helper()
	out, err := yaml.Dump((*yaml.Node)(m))
	if err != nil {
		t.Fatal(err)
	}
	return string(out)
}

// set gives a value to all that v holds.
func set(t *testing.T, v reflect.Value) {
	t.Helper()
	switch v.Type() {
	case reflect.TypeFor[netip.Addr]():
		v.Set(reflect.ValueOf(netip.MustParseAddr("192.0.2.1")))
		return
	case reflect.TypeFor[netip.Prefix]():
		v.Set(reflect.ValueOf(netip.MustParsePrefix("192.0.2.0/24")))
		return
	case reflect.TypeFor[time.Time]():
		v.Set(reflect.ValueOf(time.Unix(1, 0)))
		return
	case reflect.TypeFor[Secret]():
		v.Set(reflect.ValueOf(text.NewSecret("x", "")))
		return
	}
	switch v.Kind() {
	case reflect.Struct:
		for i := range v.NumField() {
			set(t, v.Field(i))
		}
	case reflect.String:
		v.SetString("x")
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Float64:
		v.SetFloat(0.5)
	case reflect.Int, reflect.Int64:
		v.SetInt(7)
	case reflect.Uint8, reflect.Uint16, reflect.Uint32:
		v.SetUint(2)
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		if v.Type().Elem().Kind() != reflect.Pointer {
			set(t, v.Index(0))
		}
	case reflect.Map:
		value := reflect.New(v.Type().Elem()).Elem()
		set(t, value)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(reflect.ValueOf("a").Convert(v.Type().Key()), value)
	case reflect.Interface: // settings declare their keys themselves
	case reflect.Pointer:
		if v.Type() != reflect.TypeFor[*rota.Check]() {
			v.Set(reflect.New(v.Type().Elem()))
			set(t, v.Elem())
		}
	default:
		t.Fatalf("a %s, which this test cannot set", v.Type())
	}
}

// Each key that this version acts on has its line in the schema, and a place in rich, which TestEffectiveReadsBack reads, writes and reads again.
func TestEveryKeyIsDocumentedAndRead(t *testing.T) {
	var ofReceivers []field
	for _, v := range receiverShape(notify.Kinds()).of {
		ofReceivers = append(ofReceivers, v.fields...)
	}
	for _, table := range [][]field{
		nodeKeys, logKeys, metricsKeys, prometheusKeys, statsdKeys, apiKeys, apiTLSKeys, apiProxyKeys, dashboardKeys,
		clusterKeys, leaseKeys, clusterTLSKeys, vantageKeys, uplinkKeys, agentsKeys, agentKeys, healthagentKeys, healthagentTLSKeys,
		dnsKeys, zoneKeys, soaKeys, tsigKeys, commonPublisherKeys, proofKeys, ownershipKeys, registerKeys, hostRecordKeys, reverseKeys, fileKeys,
		checkKeys, timingKeys, useKeys, endpointKeys, configuredKeys, serviceKeys, policyKeys, safetyKeys, maxChangeKeys,
		commonReceiverKeys, ofReceivers,
		maintenanceKeys, siteKeys, recordsKeys, httpsKeys, srvKeys,
		acmeKeys, dnssecKeys, transferKeys, updateKeys,
	} {
		for _, f := range table {
			if !f.supported() {
				continue
			}
			if f.doc == "" {
				t.Errorf("key %s has no doc, which is its text in the schema", f.key)
			}
			if !regexp.MustCompile(`\b` + f.key + `:\s`).MatchString(rich + underLease + steered + located + delegatedZones) {
				t.Errorf("no test reads the key %s: write it somewhere in rich", f.key)
			}
		}
	}
}
