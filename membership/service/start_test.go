package service_test

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
	"github.com/clusterluck/clusterluck/membership/service"
)

// wantStatus requests a route below /cluster/ as a local client, and returns the body.
func wantStatus(t *testing.T, h http.Handler, route string, want int, token ...string) string {
	t.Helper()
	req, got := httptest.NewRequest("GET", "http://127.0.0.1/cluster/"+route, nil), httptest.NewRecorder()
	req.RemoteAddr = "127.0.0.1:1234"
	for _, token := range token {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	h.ServeHTTP(got, req)
	if got.Code != want {
		t.Errorf("GET %s = %d %s, want %d", route, got.Code, got.Body, want)
	}
	return got.Body.String()
}

const pageToken = "token-of-the-test"

func TestAppServesProbesAndGuardsThePage(t *testing.T) {
	inFleet(t, func(f *fleet) {
		closed := f.start(1)[0]
		f.change = func(c *service.Config) { c.Token = pageToken }
		open := f.start(1)[0]
		wantStatus(f.T, open, "api/v1/state", 200, pageToken)
		for _, r := range []*replica{closed, open} {
			wantStatus(f.T, r, "healthz", 200)
			wantStatus(f.T, r, "readyz", 200)
			wantStatus(f.T, r, "api/v1/state", 401)
			wantStatus(f.T, r, "api/v1/state", 401, "")
			f.stop(r)
			f.must(r.Close())
			wantStatus(f.T, r, "readyz", 503)
		}
	})
}

func TestStartRejectsInvalidSettings(t *testing.T) {
	inFleet(t, func(f *fleet) {
		for want, change := range map[string]func(*service.Config){
			"Node.ID":       func(c *service.Config) { c.Node.ID = "a" },
			"Node.Cookie":   func(c *service.Config) { c.Node.Cookie = "a cookie of the test" },
			"Node.Insecure": func(c *service.Config) { c.Node.Insecure = true },
			"Node.Join":     func(c *service.Config) { c.Node.Join = []string{"a:1"} },
			"Node.Eviction": func(c *service.Config) { c.Node.Eviction.After = time.Minute },
			"NoNetwork":     func(c *service.Config) { c.NoNetwork, c.Node.Client, c.Kinds = true, true, nil },
			"Config.Token":  func(c *service.Config) { c.Token = "short" },
			"HostWithStore": func(c *service.Config) { c.Kinds = append(c.Kinds, counter("memory")) },
		} {
			f.change = change
			if err := f.next().start(); !errors.Is(err, membership.ErrConfig) || !strings.Contains(err.Error(), want) {
				f.Errorf("got %v, want an ErrConfig that names %s", err, want)
			}
			f.settle(0) // nothing stays registered
		}
		for _, store := range []*service.Store{nil, new(service.Store), opened(nil)} {
			if _, err := service.Start(f.Context(), store, service.Config{}); !errors.Is(err, membership.ErrConfig) {
				f.Errorf("without a store: %v, want ErrConfig", err)
			}
		}
	})
}

func TestClientFindsTheReplicas(t *testing.T) {
	inFleet(t, func(f *fleet) {
		f.start(2)
		var client *replica
		f.within(2*time.Second, func() { client = f.startClient() })
		defer f.stop(client)
		f.servesAllKeys(client.Node())
		f.wantMembers(2)
		for _, end := range []func(...*replica){f.kill, f.vanish} {
			for _, gap := range []time.Duration{0, 4 * time.Second, time.Minute} {
				end(f.live...)
				f.pass(gap)
				f.start(2)
				f.pass(6 * time.Second)
				f.within(2*time.Second, func() { f.servesAllKeys(client.Node()) })
			}
		}
	})
}

func TestRunJoinsReplicasOnlyIfAskedTo(t *testing.T) {
	inFleet(t, func(f *fleet) {
		f.start(1)
		f.world.start("a", func(c *service.Config) { c.Kinds = []service.Kind{service.Host(storedCounter("x", f.db))} })
		db := &dbConn{Memory: f.db}
		db.down.Store(true)
		b := f.world.start("b", func(c *service.Config) {
			c.Store = service.NewStore(func(context.Context) (entity.Store, error) { return db, db.roundTrip(false) })
			c.Kinds = []service.Kind{service.HostWithStore(storedCounter("x", nil), c.Store)}
			c.Node = membership.Config{Addr: c.Node.Addr, Network: c.Node.Network, Logger: slog.New(slog.DiscardHandler)}
		})
		f.pass(10 * time.Second)
		f.expect("b/cluster/healthz", "200")
		f.expect("b/cluster/readyz", "503 not ready: the entity store is unavailable")
		f.settle(0)
		db.down.Store(false)
		f.pass(3 * time.Second)
		f.expect("b/cluster/readyz", "200")
		f.expect("b/x/key", "200 1 <nil>")
		f.wantMembers(2)
		b.signal()
		f.must(b.wait())
		f.settle(time.Second)
	})
}

func TestReplicasOfOneMachineShareItsAddress(t *testing.T) {
	home := testenv.NewHome(t)
	home.Use(t)
	t.Setenv("CLUSTERLUCK_HOST", "127.0.0.1")
	store := opened(storetest.NewMemory())
	config, err := service.FromEnvWithStore(store)
	if files, _ := os.ReadDir(filepath.Join(home.Config, "clusterluck")); err != nil || len(files) > 0 {
		t.Fatalf("FromEnvWithStore: %v, and the files %v", err, files)
	}
	config.Node.Logger = slog.New(slog.DiscardHandler)
	config.Kinds = []service.Kind{service.HostWithStore(storedCounter("x", nil), store)}
	for members := 1; members <= 2; members++ {
		app, err := service.Start(t.Context(), store, config)
		if err != nil {
			t.Fatal(err)
		}
		defer app.Close()
		if s := app.Node().State(); s.Members != members || !strings.HasPrefix(s.Addr, "127.0.0.1:") {
			t.Errorf("replica %d: %+v", members, s)
		}
	}
}

func TestReplicaNamesTheVariablesThatItRejects(t *testing.T) {
	for _, setting := range []string{
		"ID=a", "INSTANCE=a", "DATA_DIR=data", "RING=r", "MEET=127.0.0.1:1", "KEY=a-cookie-that-is-long-enough", "COOKIE_FILE=missing",
		"INSECURE=true", "TLS_CA=missing", "TLS_CERT=missing", "TLS_KEY=missing", "EVICT_AFTER=1m", "EVICT_SIDE=any", "EVICT_QUORUM=2", "READMIT=1",
	} {
		t.Run(setting, func(t *testing.T) {
			name, value, _ := strings.Cut("CLUSTERLUCK_"+setting, "=")
			t.Setenv(name, value)
			_, err := service.FromEnvWithStore(opened(storetest.NewMemory()))
			if !errors.Is(err, membership.ErrConfig) || !strings.Contains(err.Error(), name+": must not be set") {
				t.Errorf("got %v, want ErrConfig with the variable's name", err)
			}
		})
	}
}

// The program may mount the App on any address, so only the App's own server can trust a local client.
func TestOnlyTheAppsOwnServerOpensThePageOnLoopback(t *testing.T) {
	var page string
	app, err := service.Start(t.Context(), opened(storetest.NewMemory()), service.Config{
		Node:     membership.Config{Addr: "127.0.0.1:0", Logger: slog.New(slog.DiscardHandler)},
		HTTP:     "127.0.0.1:0",
		OnListen: func(_ *membership.Cluster, url string) { page = url },
	})
	if err != nil {
		t.Fatal(err)
	}
	defer app.Close()
	resp, err := http.Get(page)
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		t.Errorf("GET %s = %s, want 200", page, resp.Status)
	}
	wantStatus(t, app, "healthz", 200)
	for _, route := range []string{"", "ui", "metrics", "api/v1/state", "healthz/../ui"} {
		if got := wantStatus(t, app, route, 401); !strings.Contains(got, "Config.Token") {
			t.Errorf("the refusal of %q gives no advice: %s", route, got)
		}
	}
}
