package soak_test

import (
	"testing"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/harness/soak"
)

func TestReportErr(t *testing.T) {
	tests := []struct {
		name   string
		report soak.Report
		ok     bool
	}{
		{"all is well", soak.Report{Acknowledged: 9, Unanswered: 3, Refused: 4, RSSEarly: 100, RSSLate: 109}, true},
		{"an acknowledged increment is gone", soak.Report{Lost: 1}, false},
		{"one was counted twice", soak.Report{Invented: 1}, false},
		{"an answer to another call", soak.Report{Wrong: 1}, false},
		{"memory grows", soak.Report{RSSEarly: 100, RSSLate: 111}, false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			if err := tt.report.Err(); (err == nil) != tt.ok {
				t.Errorf("%+v is %v", tt.report, err)
			}
		})
	}
}
