package main

import (
	"context"
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/replicated"
	"github.com/clusterluck/clusterluck/membership/replicated/replicatedtest"
	"github.com/clusterluck/clusterluck/membership/service"
	"github.com/clusterluck/clusterluck/transport"
)

func TestMain(m *testing.M) { testenv.Main(m) }

type result struct {
	status  int
	Values  []string
	Version string
}

func request(h http.Handler, method, target, body string) (r result) {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequest(method, target, strings.NewReader(body)))
	_ = json.Unmarshal(w.Body.Bytes(), &r) // errors and 204 have no JSON
	r.status = w.Code
	slices.Sort(r.Values)
	return r
}

func TestRoutes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := replicatedtest.New(t, 3)
		h := api{c.Store("n1")}.routes(nil)
		step := func(method, target, body string, status int, values ...string) string {
			t.Helper()
			got := request(h, method, target, body)
			after := request(h, "GET", "/keys/cart", "")
			if got.status != status || !slices.Equal(after.Values, values) {
				t.Fatalf("%s %.40s: got %d and then %q, want %d and %q", method, target, got.status, after.Values, status, values)
			}
			return after.Version
		}

		tea := step("PUT", "/keys/cart", "tea", 204, "tea")
		milk := step("PUT", "/keys/cart?version="+tea, "milk", 200, "milk")
		step("PUT", "/keys/cart?version="+tea, "eggs", 200, "eggs", "milk")
		step("DELETE", "/keys/cart?version="+milk, "", 204, "eggs")
		step("DELETE", "/keys/cart?version=", "", 400, "eggs")
		step("PUT", "/keys/other?version="+tea, "x", 400, "eggs")
		step("PUT", "/keys/cart", "\xff", 400, "eggs")
		step("PUT", "/keys/cart", strings.Repeat("x", replicated.MaxSize+1), 400, "eggs")
		step("PUT", "/keys/"+strings.Repeat("k", replicated.MaxKeyLen+1), "x", 400, "eggs")
		step("DELETE", "/keys/cart", "", 204)
		c.Kill("n2", "n3")
		step("PUT", "/keys/cart", "tea", 503)
	})
}

// trial runs the program without a directory or seeds, and returns the result of one request.
func trial(t *testing.T, method, body string) (r result) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	node := membership.Config{ID: "a", Addr: "127.0.0.1:0", Cookie: transport.NewCookie()}
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- run(ctx, service.Config{Node: node, Listener: listener}) }()
	defer func() {
		stop()
		if err := <-done; err != nil {
			t.Error(err)
		}
	}()

	send := func(method, path, body string) (r result) {
		req, _ := http.NewRequest(method, "http://"+listener.Addr().String()+path, strings.NewReader(body))
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		_ = json.NewDecoder(resp.Body).Decode(&r)
		r.status = resp.StatusCode
		return r
	}
	for send("GET", "/cluster/readyz", "").status != http.StatusOK {
	}
	return send(method, "/keys/cart", body)
}

func TestFirstRunKeepsItsDataOnDisk(t *testing.T) {
	t.Chdir(t.TempDir())
	if got := trial(t, "PUT", "milk"); got.status != http.StatusNoContent {
		t.Fatalf("the first write got status %d", got.status)
	}
	if got := trial(t, "GET", ""); !slices.Equal(got.Values, []string{"milk"}) {
		t.Errorf("after a restart, got %+v", got)
	}
}

func TestDirectoryOfTheEarlierExampleIsLeftIntact(t *testing.T) {
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "keys"), 0o700); err != nil {
		t.Fatal(err)
	}
	err := run(t.Context(), service.Config{Node: membership.Config{Dir: dir}})
	if files, _ := os.ReadDir(dir); err == nil || !strings.Contains(err.Error(), "earlier version") || len(files) != 1 {
		t.Errorf("got %v, and the files %v", err, files)
	}
}

func TestMemberNeedsADirectory(t *testing.T) {
	err := run(t.Context(), service.Config{Node: membership.Config{Join: []string{"127.0.0.1:1"}}})
	if err == nil || !strings.Contains(err.Error(), "CLUSTERLUCK_DATA_DIR") {
		t.Errorf("got %v, want the variable's name", err)
	}
}
