package admin

import "testing"

func TestSchemaMatches(t *testing.T) {
	current := Schema{State: 1, Alarms: 2, CountsAlarms: true}
	for other, want := range map[Schema]bool{
		current:                        true,
		{State: 1}:                     true, // in a token of commit 1885cef
		{State: 2}:                     false,
		{State: 1, Documents: true}:    false,
		{State: 1, CountsAlarms: true}: false,
		{State: 1, Alarms: 1, CountsAlarms: true}: false,
	} {
		if current.Matches(other) != want || other.Matches(current) != want {
			t.Errorf("%+v: want %t in both directions", other, want)
		}
	}
}
