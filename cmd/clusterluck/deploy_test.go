package main

import (
	"encoding/json"
	"errors"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
)

const deploy = "../../deploy/"

func deployed(t *testing.T, name string) string {
	t.Helper()
	data, err := os.ReadFile(deploy + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

// The secret files that the manual creates in a clone must not end up in an image or a commit.
func TestSecretsStayOutOfImagesAndCommits(t *testing.T) {
	var pages string
	for _, guide := range []string{"deploy-with-systemd", "deploy-on-kubernetes", "monitor", "rotate-the-cookie"} {
		pages += deployed(t, "../docs/how-to/"+guide+".md")
	}
	made := regexp.MustCompile(` (?:--file |>)([a-z.]+)`).FindAllStringSubmatch(pages, -1)
	if len(made) < 5 {
		t.Errorf("only %d files were found on the pages", len(made))
	}
	for _, file := range []string{"../.gitignore", "../.dockerignore"} {
		patterns := strings.Fields(deployed(t, file))
		if !slices.Contains(patterns, "/deploy/secrets/") {
			t.Errorf("%s lets the secrets of compose.yaml through", file)
		}
		for _, m := range made {
			if !slices.ContainsFunc(patterns, func(p string) bool { ok, _ := path.Match(p, "/"+m[1]); return ok }) {
				t.Errorf("%s lets %s through", file, m[1])
			}
		}
	}
}

// The command lines in the deployment files must be valid for serve.
func TestDeployFilesUseValidFlags(t *testing.T) {
	find := func(file, pattern string) string {
		t.Helper()
		m := regexp.MustCompile(pattern).FindStringSubmatch(deployed(t, file))
		if m == nil {
			t.Fatalf("%s has nothing like %s", file, pattern)
		}
		return m[1]
	}
	var image []string
	if err := json.Unmarshal([]byte(find("Dockerfile", `(?m)^CMD (\[.*\])$`)), &image); err != nil {
		t.Fatal(err)
	}
	pod := func(file string) []string {
		return strings.Fields(strings.ReplaceAll(find(file, `args:\n((?:\s+- \S+\n)+)`), "- ", ""))
	}
	for file, args := range map[string][]string{
		"clusterluck.service":   strings.Fields(find("clusterluck.service", `(?m)^ExecStart=\S+ (.*)$`)),
		"Dockerfile":            image,
		"kubernetes.yaml":       pod("kubernetes.yaml"),
		"kubernetes-store.yaml": pod("kubernetes-store.yaml"),
	} {
		e := &app.Env{Now: time.Now, Getenv: func(string) string { return "" }}
		cmd, flags, err := newRoot(e).Find(args)
		if err == nil {
			err = cmd.ParseFlags(flags)
		}
		if err == nil {
			err = e.Accept(cmd) // applies --container
		}
		if err != nil || cmd.Name() != "serve" || cmd.Flags().NArg() > 0 || !cmd.Flags().Changed("data-dir") {
			t.Errorf("%s: %q: %v", file, args, err)
		}
	}
}

// The hook and the jobs that create the store run once the nodes are deployed, where a fault is found late.
func TestStoreManifestsRunValidCommands(t *testing.T) {
	lists := regexp.MustCompile(`command: \[(?:/clusterluck, )?(.*)\]|args:\n(\s+- store\n(?:\s+- \S+\n)+)`)
	var names []string
	for _, m := range lists.FindAllStringSubmatch(deployed(t, "kubernetes-store.yaml")+deployed(t, "compose-store.yaml"), -1) {
		args := strings.Fields(strings.NewReplacer(",", "", "- ", "").Replace(m[1] + m[2]))
		cmd, flags, err := newRoot(&app.Env{Now: time.Now}).Find(args)
		if err == nil {
			err = errors.Join(cmd.ParseFlags(flags), cmd.ValidateArgs(cmd.Flags().Args()))
		}
		if err != nil {
			t.Errorf("%q: %v", args, err)
		}
		names = append(names, cmd.Name())
	}
	if want := []string{"wait", "create", "create"}; !slices.Equal(names, want) {
		t.Errorf("got the commands %q, want %q", names, want)
	}
}

// An image without a shell can take a backup only through a pipe, which store import keeps in a temporary file.
func TestStoreManifestsCanImportAPipe(t *testing.T) {
	for file, pattern := range map[string]string{
		"kubernetes-store.yaml": `(?s)\{name: tmp, mountPath: /tmp\}.*- name: tmp\n\s+emptyDir: `,
		"compose-store.yaml":    `\n    TMPDIR: /data\b`,
	} {
		if !regexp.MustCompile(pattern).MatchString(deployed(t, file)) {
			t.Errorf("%s has a read-only root, and no writable directory for temporary files", file)
		}
	}
}

// A rebuild after an edit must neither download nor compile the dependencies again.
func TestImageBuildsKeepTheCachesOfGo(t *testing.T) {
	builds := 0
	for line := range strings.Lines(strings.ReplaceAll(deployed(t, "Dockerfile"), "\\\n", "")) {
		if !strings.Contains(line, " go build ") {
			continue
		}
		builds++
		for _, cache := range []string{"/go/pkg/mod", "/root/.cache/go-build"} {
			if !strings.Contains(line, "--mount=type=cache,target="+cache+" ") {
				t.Errorf("this step does not keep %s: %s", cache, line)
			}
		}
	}
	if builds != 2 {
		t.Errorf("the Dockerfile has %d builds, want 2", builds)
	}
}

func TestDeployManifestSupportsSRVAndSpreadsPods(t *testing.T) {
	manifest := deployed(t, "kubernetes.yaml")
	for want, pattern := range map[string]string{
		"the service port that _clusterluck._tcp resolves to": `\{name: clusterluck, port: 7022\}`,
		"a constraint that spreads its own pods over machines": `topologySpreadConstraints:\n(?:.*\n)*?` +
			`.*topologyKey: kubernetes.io/hostname\n.*\n.*labelSelector:\n.*matchLabels: \{app: clusterluck\}`,
	} {
		if !regexp.MustCompile(pattern).MatchString(manifest) {
			t.Errorf("kubernetes.yaml lacks %s", want)
		}
	}
}
