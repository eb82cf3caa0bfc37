package pages_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/entitytest"
	"github.com/clusterluck/clusterluck/membership/entity/sqlitestore"
	"github.com/clusterluck/clusterluck/membership/service"
	"github.com/clusterluck/clusterluck/observe"
)

// The code of this file is shown in docs/entities/run-a-service.md and docs/entities/split-web-and-worker.md.

type Account struct{ Plan string }

var (
	openAccount = entity.Method[string, struct{}]{Kind: "account", Name: "open"}
	readPlan    = entity.View[struct{}, string]{Kind: "account", Name: "plan"}
)

var accounts = entity.Kind[Account]{Name: "account", Handlers: []entity.Handler[Account]{
	entity.Handle(openAccount, func(_ context.Context, tx *entity.Tx[Account], plan string) (struct{}, error) {
		tx.State.Plan = plan
		sendMail.Send(tx, tx.Key(), "welcome, "+tx.Key()) // commits with the state
		return struct{}{}, nil
	}),
	entity.HandleView(readPlan, func(_ context.Context, a *Account, _ struct{}) (string, error) {
		return a.Plan, nil
	}),
}}

func accountRoutes(stopping context.Context, node *membership.Cluster) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /accounts/{name}", func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), 10*time.Second)
		defer cancel()
		if _, err := openAccount.Call(ctx, node, r.PathValue("name"), "pro"); err != nil {
			log.Printf("request failed: %q", err)
			http.Error(w, "try again later", http.StatusServiceUnavailable)
		}
	})
	mux.HandleFunc("GET /accounts/{name}/plan", func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithCancel(r.Context())
		defer cancel()
		release := context.AfterFunc(stopping, cancel)
		defer release()
		for plan, err := range readPlan.Watch(ctx, node, r.PathValue("name"), struct{}{}) {
			if err != nil {
				return
			}
			fmt.Fprintf(w, "data: %q\n\n", plan)
			http.NewResponseController(w).Flush()
		}
	})
	return mux
}

func runWeb(ctx context.Context, store *service.Store, listener net.Listener, token string) error {
	app, err := service.Start(ctx, store, service.Config{
		Kinds:   []service.Kind{service.HostWithStore(accounts, store)},
		Metrics: observe.Handler,
		Token:   token,
	})
	if err != nil {
		return err
	}

	mux := http.NewServeMux()
	mux.Handle("/", accountRoutes(ctx, app.Node()))
	mux.Handle("/cluster/", app) // the probes, the metrics and the live page
	server := &http.Server{Handler: mux, ReadHeaderTimeout: 10 * time.Second}
	failed := make(chan error, 1)
	go func() { failed <- server.Serve(listener) }()

	select {
	case err = <-failed:
	case <-ctx.Done():
		stopCtx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		if server.Shutdown(stopCtx) != nil {
			err = server.Close() // ends the remaining requests
		}
	}
	return errors.Join(err, app.Close())
}

func runWorker(ctx context.Context, store *service.Store, mail entity.Kind[int], addr, token string) error {
	return service.Run(ctx, service.Config{
		Store:   store,
		Kinds:   []service.Kind{service.HostWithStore(mail, store)},
		HTTP:    addr, // such as ":7080", or "off"
		Metrics: observe.Handler,
		Token:   token,
	})
}

func TestWebProcessSendsJobsToWorker(t *testing.T) {
	for _, connected := range []bool{true, false} {
		t.Run(fmt.Sprint("connected=", connected), func(t *testing.T) {
			t.Setenv("CLUSTERLUCK_PORT", "0")
			if !connected {
				t.Setenv("CLUSTERLUCK_ADVERTISE", deadEnd(t))
			}
			file := filepath.Join(t.TempDir(), "app.db")
			webStore, workerStore := fileStore(t, file), fileStore(t, file)
			sent := make(chan string, 10)
			mail := mailer(func(_ context.Context, _, text string) error {
				sent <- text
				return nil
			})
			listener := listen(t)
			url := "http://" + listener.Addr().String()
			runUntilCleanup(t, func(ctx context.Context) error { return runWeb(ctx, webStore, listener, "the-token-of-a-test") })

			// The first job waits in the database, because no worker runs yet.
			wantResponse(t, http.MethodPost, url+"/accounts/ada", http.StatusOK, "")
			runUntilCleanup(t, func(ctx context.Context) error { return runWorker(ctx, workerStore, mail, "off", "") })
			wantMail(t, sent, "welcome, ada")
			wantResponse(t, http.MethodPost, url+"/accounts/bob", http.StatusOK, "")
			wantMail(t, sent, "welcome, bob")

			wantResponse(t, http.MethodGet, url+"/cluster/readyz", http.StatusOK, "")
			wantResponse(t, http.MethodGet, url+"/cluster/metrics", http.StatusUnauthorized, "")
			wantResponse(t, http.MethodGet, url+"/cluster/metrics", http.StatusOK, "the-token-of-a-test")
		})
	}
}

func TestWebProcessStopsWithAnOpenStream(t *testing.T) {
	t.Setenv("CLUSTERLUCK_PORT", "0")
	store, listener := fileStore(t, filepath.Join(t.TempDir(), "app.db")), listen(t)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	runUntilCleanup(t, func(context.Context) error { return runWeb(ctx, store, listener, "") })
	client := http.Client{Timeout: time.Minute}
	resp, err := client.Get("http://" + listener.Addr().String() + "/accounts/ada/plan")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()

	stop()
	// The read fails if the server has to close the connection.
	if body, err := io.ReadAll(resp.Body); err != nil || !strings.HasPrefix(string(body), "data: ") {
		t.Errorf("got %q, %v; want an event and a clean end", body, err)
	}
}

type Report struct{ Done int }

var progress = entity.View[struct{}, Report]{Kind: "report", Name: "progress"}

func showProgress(ctx context.Context, node *membership.Cluster, db entity.Store, key string, show func(Report)) error {
	report, err := entity.Kind[Report]{Name: "report", Store: db}.Get(ctx, node, key)
	if err != nil {
		return err
	}
	show(report)
	for report, err := range progress.Watch(ctx, node, key, struct{}{}) {
		if err != nil {
			return err
		}
		show(report)
	}
	return nil
}

func TestProgressShowsWhileAJobRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		step := entity.Method[time.Duration, struct{}]{Kind: "report", Name: "step"}
		env := entitytest.Start(t, entity.Kind[Report]{Name: "report", Timeout: time.Hour, Handlers: []entity.Handler[Report]{
			entity.Handle(step, func(_ context.Context, tx *entity.Tx[Report], d time.Duration) (struct{}, error) {
				time.Sleep(d)
				tx.State.Done++
				return struct{}{}, nil
			}),
			entity.HandleView(progress, func(_ context.Context, r *Report, _ struct{}) (Report, error) { return *r, nil }),
		}})
		entitytest.Call(env, step, "sales", 0)
		go step.Call(t.Context(), env.Node(), "sales", 5*time.Minute)
		time.Sleep(time.Second)

		ctx, cancel := context.WithTimeout(t.Context(), 6*time.Minute)
		defer cancel()
		begin := time.Now()
		var shown []string
		err := showProgress(ctx, env.Node(), env.Store(), "sales", func(r Report) {
			shown = append(shown, fmt.Sprint(r.Done, " after ", time.Since(begin).Round(time.Minute)))
		})
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("the page ended with %v, want its deadline", err)
		}
		wantPrinted(t, shown, "[1 after 0s 2 after 5m0s]")
	})
}

// startInstance is shown in docs/entities/test-entities.md#test-with-a-real-database.
func startInstance(t *testing.T, store *service.Store, kinds ...service.Kind) *service.App {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute) // Start waits for the database
	defer cancel()
	app, err := service.Start(ctx, store, service.Config{Kinds: kinds, Node: membership.Config{Addr: "127.0.0.1:0"}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := app.Close(); err != nil {
			t.Error(err)
		}
	})
	return app
}

// fileStore returns one process's store in an SQLite file.
func fileStore(t *testing.T, file string) *service.Store {
	db, err := sql.Open("sqlite", file)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.Close() })
	return service.NewStore(func(ctx context.Context) (entity.Store, error) {
		return sqlitestore.New(ctx, db, sqlitestore.Config{})
	})
}

func listen(t *testing.T) net.Listener {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	return listener
}

// deadEnd returns an address that closes every connection. Instances that advertise it cannot reach each other.
func deadEnd(t *testing.T) string {
	listener := listen(t)
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			conn.Close()
		}
	}()
	return listener.Addr().String()
}

// runUntilCleanup runs a process's function in the background, and checks its result when the test ends.
func runUntilCleanup(t *testing.T, run func(context.Context) error) {
	ctx, stop := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- run(ctx) }()
	t.Cleanup(func() {
		stop()
		if err := <-done; err != nil {
			t.Errorf("the process ended with %v", err)
		}
	})
}

func wantResponse(t *testing.T, method, url string, status int, token string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != status {
		t.Fatalf("%s %s: got %d %.200q (%v), want %d", method, url, resp.StatusCode, strings.TrimSpace(string(body)), err, status)
	}
}

func wantMail(t *testing.T, sent <-chan string, want string) {
	t.Helper()
	select {
	case got := <-sent:
		if got != want {
			t.Fatalf("sent %q, want %q", got, want)
		}
	case <-time.After(time.Minute):
		t.Fatalf("%q was not sent", want)
	}
}
