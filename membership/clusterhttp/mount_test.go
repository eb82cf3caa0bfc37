package clusterhttp_test

import (
	"context"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/clusterhttp"
)

const token = "0123456789abcdef"

func TestNewRejectsInvalidConfig(t *testing.T) {
	c := cluster(t, "a")[0]
	for _, config := range []clusterhttp.Config{
		{}, {Token: "short"}, {Token: token + "\n"}, {Token: token + ";x"}, {Token: token, GuardedByCaller: true},
		{LoopbackOnly: true, GuardedByCaller: true}, {Token: token, Prefix: "cluster"},
	} {
		if _, err := clusterhttp.New(c, config); err == nil {
			t.Errorf("New accepted %+v", config)
		}
	}
}

func TestMounting(t *testing.T) {
	c := cluster(t, "a")[0]
	mux := func(pattern string, h http.Handler) http.Handler {
		m := http.NewServeMux()
		m.Handle(pattern, h)
		return m
	}
	tests := []struct {
		name, at, prefix string
		mount            func(http.Handler) http.Handler
	}{
		{"root", "", "", func(h http.Handler) http.Handler { return h }},
		{"subtree", "/a/b", "", func(h http.Handler) http.Handler { return mux("GET /a/b/", h) }},
		{"wildcards", "/a/b", "", func(h http.Handler) http.Handler { return mux("/a/{x}/{rest...}", h) }},
		{"escaped", "/a%20b", "", func(h http.Handler) http.Handler { return mux("/a%20b/", h) }},
		{"named like a route", "/ui", "", func(h http.Handler) http.Handler { return mux("/ui/", h) }},
		{"stripped", "/ui", "", func(h http.Handler) http.Handler { return mux("/ui/", http.StripPrefix("/ui", h)) }},
		{"stripped with the slash", "/a", "", func(h http.Handler) http.Handler { return mux("/a/", http.StripPrefix("/a/", h)) }},
		{"stripped without a mux", "/a", "", func(h http.Handler) http.Handler { return http.StripPrefix("/a", h) }},
		{"nested", "/a/b", "", func(h http.Handler) http.Handler {
			m := http.NewServeMux()
			m.Handle("/b", h) // the mux's own redirect would lose "/a"
			m.Handle("/b/", h)
			return http.StripPrefix("/a", m)
		}},
		{"another router", "/a/b", "/a/b/", func(h http.Handler) http.Handler { return h }},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			h, err := clusterhttp.New(c, clusterhttp.Config{Token: token, Prefix: tt.prefix})
			if err != nil {
				t.Fatal(err)
			}
			s := httptest.NewServer(tt.mount(h))
			defer s.Close()
			at := s.URL + tt.at
			for path, want := range map[string]int{"/readyz": 200, "/ui/page.js": 200, "/api/v1/state": 401, "/x/readyz": 404, "/metrics": 404} {
				if code, _, _ := get(t, at+path); code != want {
					t.Errorf("%s: got %d, want %d", path, code, want)
				}
			}
			for _, path := range []string{"", "/", "/ui", "/ui/"} {
				jar, _ := cookiejar.New(nil)
				w, err := (&http.Client{Jar: jar}).Get(at + path + "?token=" + token)
				if err != nil {
					t.Fatal(err)
				}
				w.Body.Close()
				if w.StatusCode != 200 || w.Request.URL.String() != at+"/ui" {
					t.Errorf("%q led to %s with status %d", path, w.Request.URL, w.StatusCode)
				}
			}
		})
	}
}

func TestAccessWithoutAToken(t *testing.T) {
	c := cluster(t, "a")[0]
	for name, change := range map[string]func(*http.Request){
		"remote client": func(r *http.Request) { r.RemoteAddr = "192.0.2.1:1" },
		"proxy":         func(r *http.Request) { r.Header.Set("X-Forwarded-For", "192.0.2.1") },
		"TLS proxy":     func(r *http.Request) { r.Header.Set("X-Forwarded-Proto", "https") },
		"empty header":  func(r *http.Request) { r.Header.Set("X-Forwarded-Prefix", "") },
		"old nginx":     func(r *http.Request) { r.ProtoMinor = 0; r.Header.Set("Connection", "close") },
	} {
		for want, config := range map[int]clusterhttp.Config{403: {LoopbackOnly: true}, 200: {GuardedByCaller: true}} {
			h, err := clusterhttp.New(c, config)
			if err != nil {
				t.Fatal(err)
			}
			w, r := httptest.NewRecorder(), httptest.NewRequest("GET", "http://localhost/api/v1/state", nil)
			r.RemoteAddr = "127.0.0.1:1"
			change(r)
			if h.ServeHTTP(w, r); w.Code != want {
				t.Errorf("%s, %+v: got %d, want %d", name, config, w.Code, want)
			}
		}
	}
}

func TestShutdownEndsStreams(t *testing.T) {
	h, err := clusterhttp.New(cluster(t, "a")[0], clusterhttp.Config{GuardedByCaller: true})
	if err != nil {
		t.Fatal(err)
	}
	s := httptest.NewServer(h)
	defer s.Close()
	w, err := http.Get(s.URL + "/api/v1/events")
	if err != nil {
		t.Fatal(err)
	}
	defer w.Body.Close()
	if got := w.Header.Get("X-Accel-Buffering"); got != "no" {
		t.Errorf("X-Accel-Buffering is %q, want no", got)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := s.Config.Shutdown(ctx); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadAll(w.Body); err != nil {
		t.Errorf("the stream did not end cleanly: %v", err)
	}
}

func TestLoneNodeHasNoNullLists(t *testing.T) {
	_, url := serve(t, cluster(t, "a")[0], "")
	for _, route := range []string{"state", "ring", "history"} {
		if code, body, _ := get(t, url+"/api/v1/"+route); code != 200 || strings.Contains(body, "null") {
			t.Errorf("%s: %d, %s", route, code, body)
		}
	}
}

func TestHistoryResumes(t *testing.T) {
	_, url := serve(t, cluster(t, "a", "b")[0], "")
	next, last := uint64(1), ""
	for polls := 0; polls < 3 || next == 1; polls++ {
		if polls == 100 {
			t.Fatal("no events")
		}
		past := decode[struct {
			Events []clusterhttp.Event
			Last   string
		}](t, url+"/api/v1/history?after="+last)
		for _, e := range past.Events {
			if e.Seq != next {
				t.Fatalf("got event %d, want %d", e.Seq, next)
			}
			next++
		}
		last = past.Last
	}
}

func TestClosedNodeIsNotReady(t *testing.T) {
	c := cluster(t, "a")[0]
	h, _ := serve(t, c, "")
	if err := h.Ready(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := c.Close(); err != nil {
		t.Fatal(err)
	}
	if h.Ready(t.Context()) == nil {
		t.Error("a closed node is ready")
	}
}
