package main

import (
	"encoding/json"
	"maps"
	"strings"
	"testing"
)

// The file in testdata/format1 was written by "context add" and "context use" of
// commit e74b9cd. Never regenerate it: a new format gets a new directory.
func TestFormat1ConfigApplies(t *testing.T) {
	const file = "testdata/format1/config.json"
	tests := map[string]map[string]string{
		"config show": {
			"context": "prod", "hostname": "prod.example", "port": "7023", "timeout": "2s",
			"cookie-file": "/etc/clusterluck/cookie", "tls-ca": "/etc/clusterluck/ca.pem",
			"tls-cert": "/etc/clusterluck/cert.pem", "tls-key": "/etc/clusterluck/key.pem",
		},
		"config show --context test": {"hostname": "test.example", "insecure": "true", "timeout": "2s"},
		"config show serve": {
			"context": "prod", "meet": "[a.example:7022,b.example:7022]", "timeout": "2s", "weight": "5", "zone": "eu",
		},
	}
	for line, want := range tests {
		stdout, stderr, code := command(t, "", append(strings.Fields(line), "--config", file, "-o", "json")...)
		var settings []struct{ Flag, Value, Origin string }
		if err := json.Unmarshal([]byte(stdout), &settings); err != nil || code != 0 {
			t.Fatalf("%s: exit code %d, %v: %s", line, code, err, stderr)
		}
		got := make(map[string]string)
		for _, s := range settings {
			if strings.Contains(s.Origin, file) {
				got[s.Flag] = s.Value
			}
		}
		if !maps.Equal(got, want) {
			t.Errorf("%s: the file sets %v, want %v", line, got, want)
		}
	}
}
