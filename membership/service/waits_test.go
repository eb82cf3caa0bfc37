package service

import (
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"
)

// closeTimeout is five probe intervals of the default profile, for which Leave and Close each wait.
const closeTimeout = 5 * time.Second

// A wait is a row of the manual's table.
type wait struct {
	name    string
	limit   time.Duration
	applies string
}

func defaultWaits() []wait {
	stop := Config{}.withDefaults().StopTimeout
	return []wait{
		{"the load balancer", shutdownDelay, "every service"},
		{"HTTP requests", stop, "every service"},
		{"the work of pools", stop, "GenServers"},
		{"the handoff of entities", handoffTimeout, "entities"},
		{"remaining work, and `Async` functions", stop, "GenServers"},
		{"leaving the ring", closeTimeout, "every service"},
		{"the servers' queues", stop, "GenServers"},
		{"their `OnStop` functions", 2 * stop / cleanupShare, "GenServers"},
		{"the last replies", closeTimeout, "every service"},
	}
}

// sumOfWaits returns the longest stop of a service that has the given parts.
func sumOfWaits(parts string) (sum time.Duration) {
	for _, w := range defaultWaits() {
		if w.applies == "every service" || strings.Contains(parts, w.applies) {
			sum += w.limit
		}
	}
	return sum
}

// secondsIn returns the numbers that the first group of pattern matches in a file of the repository.
func secondsIn(t *testing.T, path, pattern string) (all []time.Duration) {
	t.Helper()
	text, err := os.ReadFile("../../" + path)
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(string(text), -1) {
		n, _ := strconv.Atoi(m[1])
		all = append(all, time.Duration(n)*time.Second)
	}
	if len(all) == 0 {
		t.Fatalf("%s has no match of %q", path, pattern)
	}
	return all
}

const shutdownPage = "docs/reference/shutdown.md"

func TestPageListsTheWaitsAndTheirSums(t *testing.T) {
	for _, w := range defaultWaits() {
		if got := secondsIn(t, shutdownPage, fmt.Sprintf(`\| %s \| (\d+) s \| %s`, w.name, w.applies))[0]; got != w.limit {
			t.Errorf("the page gives %s %v, want %v", w.name, got, w.limit)
		}
	}
	for row, parts := range map[string]string{"GenServers, such as those of a pool": "GenServers", "entities": "entities", "both": "GenServers and entities"} {
		sum := secondsIn(t, shutdownPage, `(?m)^\| `+row+` \| (\d+) s`)[0]
		grace := secondsIn(t, shutdownPage, `(?m)^\| `+row+` \| \d+ s \| (\d+) s`)[0]
		if want := sumOfWaits(parts); sum != want || grace <= want {
			t.Errorf("for %s, the page has a sum of %v and a grace period of %v; the sum is %v", row, sum, grace, want)
		}
	}
}

func TestGracePeriodsCoverAStop(t *testing.T) {
	service := max(sumOfWaits("GenServers"), sumOfWaits("entities"))
	serve := secondsIn(t, shutdownPage, `It needs at most (\d+) s`)[0]
	if want := time.Second + 2*closeTimeout; serve != want {
		t.Errorf("the page gives the command %v, want %v", serve, want)
	}

	for path, need := range map[string]time.Duration{
		"deploy/service/deployment.yaml":      service,
		"docs/how-to/deploy-on-kubernetes.md": service,
		"docs/how-to/deploy-with-docker.md":   service,
		"docs/how-to/deploy-with-systemd.md":  service,
		"deploy/kubernetes.yaml":              serve,
		"deploy/compose.yaml":                 serve,
		"deploy/clusterluck.service":          serve,
	} {
		for _, grace := range secondsIn(t, path, `(?:terminationGracePeriodSeconds: |stop_grace_period: |TimeoutStopSec=)(\d+)`) {
			if grace <= need {
				t.Errorf("%s has a grace period of %v, and a stop can take %v", path, grace, need)
			}
		}
	}
}
