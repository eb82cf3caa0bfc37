package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
)

func TestHelpStartsWithPurposeAndExamples(t *testing.T) {
	start := regexp.MustCompile(`\A[A-Z].*\.\n\nExamples:\n  .*clusterluck `)
	var visit func(cmd *cobra.Command)
	visit = func(cmd *cobra.Command) {
		path := cmd.CommandPath()
		stdout, _, _ := command(t, "", append(strings.Fields(path)[1:], "--help")...)
		if !start.MatchString(stdout) {
			t.Errorf("the help of %s does not start with its purpose and examples:\n%s", path, stdout)
		}
		if strings.Contains(stdout, "[=true") || strings.Contains(stdout, "(default false)") {
			t.Errorf("the help of %s shows a value for a switch:\n%s", path, stdout)
		}
		want := 0
		if !cmd.HasParent() {
			want = 1
			if !strings.HasSuffix(stdout, settingsHelp+"\n"+cli.ExitCodes) || !regexp.MustCompile(`Testing:\n  chaos .*\n  soak .*\n\n`).MatchString(stdout) {
				t.Errorf("the top-level help lacks its testing group or its last sections:\n%s", stdout)
			}
		}
		if strings.Count(stdout, "Exit codes:") != want || strings.Count(stdout, "precedence") != want {
			t.Errorf("the help of %s does not have exit codes and precedence %d times", path, want)
		}
		for _, sub := range cmd.Commands() {
			if !sub.Hidden {
				visit(sub)
			}
		}
	}
	root := newRoot(new(app.Env))
	root.InitDefaultCompletionCmd()
	visit(root)
}
