package entity_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
	"github.com/clusterluck/clusterluck/membership/service"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// A method is a transaction, so an error rolls its changes back.
func ExampleMethod() {
	errOverdrawn := genserver.NewError("overdrawn", "the account is overdrawn")
	book := entity.Method[int, int]{Kind: "account", Name: "book"}
	accounts := entity.Kind[int]{Name: "account", Handlers: []entity.Handler[int]{
		entity.Handle(book, func(_ context.Context, tx *entity.Tx[int], amount int) (int, error) {
			*tx.State += amount
			if *tx.State < 0 {
				return 0, errOverdrawn
			}
			return *tx.State, nil
		}),
	}}

	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	store := service.NewStore(func(context.Context) (entity.Store, error) {
		return storetest.NewMemory(), nil // a real service uses pgstore, mysqlstore or sqlitestore
	})
	app, err := service.Start(ctx, store, service.Config{
		Kinds: []service.Kind{service.HostWithStore(accounts, store)},
		Node:  membership.Config{Addr: "127.0.0.1:0"}, // omit this to accept instances on other machines
	})
	if err != nil {
		log.Fatal(err)
	}
	defer app.Close()

	for _, amount := range []int{100, -150, -30} {
		balance, err := book.Call(ctx, app.Node(), "account:1", amount)
		if errors.Is(err, errOverdrawn) {
			fmt.Println("refused")
			continue
		}
		fmt.Println(balance, err)
	}
	// Output:
	// 100 <nil>
	// refused
	// 70 <nil>
}

// A request that a client repeats takes effect once, and gets the same reply.
func ExampleMethod_CallWithID() {
	add := entity.Method[int, int]{Kind: "counter", Name: "add"}
	counters := entity.Kind[int]{Name: "counter", Handlers: []entity.Handler[int]{
		entity.Handle(add, func(_ context.Context, tx *entity.Tx[int], n int) (int, error) {
			*tx.State += n
			return *tx.State, nil
		}),
	}}

	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	store := service.NewStore(func(context.Context) (entity.Store, error) {
		return storetest.NewMemory(), nil // a real service uses pgstore, mysqlstore or sqlitestore
	})
	app, err := service.Start(ctx, store, service.Config{
		Kinds: []service.Kind{service.HostWithStore(counters, store)},
		Node:  membership.Config{Addr: "127.0.0.1:0"}, // omit this to accept instances on other machines
	})
	if err != nil {
		log.Fatal(err)
	}
	defer app.Close()

	// The IDs come from the client, as in the HTTP header Idempotency-Key.
	for _, id := range []string{"first", "first", "second"} {
		fmt.Println(add.CallWithID(ctx, app.Node(), "user:42", id, 10))
	}
	// Output:
	// 10 <nil>
	// 10 <nil>
	// 20 <nil>
}

// Enqueue needs only the store, so the message can wait there until a host starts.
func ExampleMethod_Enqueue() {
	sent := make(chan string, 1)
	send := entity.Method[string, struct{}]{Kind: "mail", Name: "send"}
	mail := entity.Kind[struct{}]{Name: "mail", Handlers: []entity.Handler[struct{}]{
		entity.Handle(send, func(_ context.Context, tx *entity.Tx[struct{}], text string) (struct{}, error) {
			sent <- text + ", " + tx.Key() // an effect outside tx must tolerate a repeated run
			return struct{}{}, nil
		}),
	}}

	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	// With an SQL database, get the queue from the method Enqueuer of your service.Store.
	// Pass queue.InTx(tx) to commit the message together with your own rows.
	queue := storetest.NewMemory()
	if err := send.Enqueue(ctx, queue, "user:42", "welcome"); err != nil {
		log.Fatal(err)
	}

	store := service.NewStore(func(context.Context) (entity.Store, error) { return queue, nil })
	app, err := service.Start(ctx, store, service.Config{
		Kinds: []service.Kind{service.HostWithStore(mail, store)},
		Node:  membership.Config{Addr: "127.0.0.1:0"}, // omit this to accept instances on other machines
	})
	if err != nil {
		log.Fatal(err)
	}
	defer app.Close()

	fmt.Println(<-sent)
	// Output: welcome, user:42
}

// A view reads the state. A key that was never written has the zero state.
func ExampleView() {
	add := entity.Method[string, struct{}]{Kind: "cart", Name: "add"}
	items := entity.View[struct{}, []string]{Kind: "cart", Name: "items"}
	carts := entity.Kind[[]string]{Name: "cart", Handlers: []entity.Handler[[]string]{
		entity.Handle(add, func(_ context.Context, tx *entity.Tx[[]string], item string) (struct{}, error) {
			*tx.State = append(*tx.State, item)
			return struct{}{}, nil
		}),
		entity.HandleView(items, func(_ context.Context, cart *[]string, _ struct{}) ([]string, error) {
			return *cart, nil
		}),
	}}

	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	store := service.NewStore(func(context.Context) (entity.Store, error) {
		return storetest.NewMemory(), nil // a real service uses pgstore, mysqlstore or sqlitestore
	})
	app, err := service.Start(ctx, store, service.Config{
		Kinds: []service.Kind{service.HostWithStore(carts, store)},
		Node:  membership.Config{Addr: "127.0.0.1:0"}, // omit this to accept instances on other machines
	})
	if err != nil {
		log.Fatal(err)
	}
	defer app.Close()

	if _, err := add.Call(ctx, app.Node(), "user:1", "tea"); err != nil {
		log.Fatal(err)
	}
	fmt.Println(items.Call(ctx, app.Node(), "user:1", struct{}{}))
	fmt.Println(items.Call(ctx, app.Node(), "user:2", struct{}{}))
	// Output:
	// [tea] <nil>
	// [] <nil>
}

// A watch yields the present reply of a view, and then each different one.
func ExampleView_Watch() {
	score := entity.Method[int, struct{}]{Kind: "game", Name: "score"}
	points := entity.View[struct{}, int]{Kind: "game", Name: "points"}
	games := entity.Kind[int]{Name: "game", Handlers: []entity.Handler[int]{
		entity.Handle(score, func(_ context.Context, tx *entity.Tx[int], n int) (struct{}, error) {
			*tx.State += n
			return struct{}{}, nil
		}),
		entity.HandleView(points, func(_ context.Context, total *int, _ struct{}) (int, error) { return *total, nil }),
	}}

	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	store := service.NewStore(func(context.Context) (entity.Store, error) {
		return storetest.NewMemory(), nil // a real service uses pgstore, mysqlstore or sqlitestore
	})
	app, err := service.Start(ctx, store, service.Config{
		Kinds: []service.Kind{service.HostWithStore(games, store)},
		Node:  membership.Config{Addr: "127.0.0.1:0"}, // omit this to accept instances on other machines
	})
	if err != nil {
		log.Fatal(err)
	}
	defer app.Close()

	for total, err := range points.Watch(ctx, app.Node(), "final", struct{}{}) {
		fmt.Println(total, err)
		if err != nil || total >= 6 {
			break
		}
		if _, err := score.Call(ctx, app.Node(), "final", 3); err != nil {
			log.Fatal(err)
		}
	}
	// Output:
	// 0 <nil>
	// 3 <nil>
	// 6 <nil>
}

// A transfer changes two keys. The credit is a message, which is sent only if the debit commits.
func ExampleMethod_Send() {
	type Transfer struct {
		To     string
		Amount int
	}
	transfer := entity.Method[Transfer, struct{}]{Kind: "account", Name: "transfer"}
	credit := entity.Method[int, struct{}]{Kind: "account", Name: "credit"}
	balance := entity.View[struct{}, int]{Kind: "account", Name: "balance"}
	accounts := entity.Kind[int]{Name: "account", Handlers: []entity.Handler[int]{
		entity.Handle(transfer, func(_ context.Context, tx *entity.Tx[int], t Transfer) (struct{}, error) {
			*tx.State -= t.Amount
			credit.Send(tx, t.To, t.Amount)
			return struct{}{}, nil
		}),
		entity.Handle(credit, func(_ context.Context, tx *entity.Tx[int], amount int) (struct{}, error) {
			*tx.State += amount
			return struct{}{}, nil
		}),
		entity.HandleView(balance, func(_ context.Context, n *int, _ struct{}) (int, error) { return *n, nil }),
	}}

	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	store := service.NewStore(func(context.Context) (entity.Store, error) {
		return storetest.NewMemory(), nil // a real service uses pgstore, mysqlstore or sqlitestore
	})
	app, err := service.Start(ctx, store, service.Config{
		Kinds: []service.Kind{service.HostWithStore(accounts, store)},
		Node:  membership.Config{Addr: "127.0.0.1:0"}, // omit this to accept instances on other machines
	})
	if err != nil {
		log.Fatal(err)
	}
	defer app.Close()

	if _, err := transfer.Call(ctx, app.Node(), "bank", Transfer{To: "shop", Amount: 25}); err != nil {
		log.Fatal(err)
	}
	for n, err := range balance.Watch(ctx, app.Node(), "shop", struct{}{}) { // the message arrives later
		if err != nil || n > 0 {
			fmt.Println(n, err)
			break
		}
	}
	// Output: 25 <nil>
}

// An alarm derives its time from the state. This one ends a session that has expired.
func ExampleAlarm() {
	type Session struct{ Expires time.Time }
	ended := make(chan string, 1)
	extend := entity.Method[time.Duration, struct{}]{Kind: "session", Name: "extend"}
	sessions := entity.Kind[Session]{Name: "session", Handlers: []entity.Handler[Session]{
		entity.Handle(extend, func(_ context.Context, tx *entity.Tx[Session], d time.Duration) (struct{}, error) {
			tx.State.Expires = time.Now().Add(d)
			return struct{}{}, nil
		}),
		entity.Alarm(func(s *Session) time.Time { return s.Expires },
			func(_ context.Context, tx *entity.Tx[Session]) error {
				tx.Delete()
				ended <- tx.Key() // an effect outside tx must tolerate a repeated run
				return nil
			}),
	}}

	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	store := service.NewStore(func(context.Context) (entity.Store, error) {
		return storetest.NewMemory(), nil // a real service uses pgstore, mysqlstore or sqlitestore
	})
	app, err := service.Start(ctx, store, service.Config{
		Kinds: []service.Kind{service.HostWithStore(sessions, store)},
		Node:  membership.Config{Addr: "127.0.0.1:0"}, // omit this to accept instances on other machines
	})
	if err != nil {
		log.Fatal(err)
	}
	defer app.Close()

	if _, err := extend.Call(ctx, app.Node(), "session:1", 10*time.Millisecond); err != nil {
		log.Fatal(err)
	}
	fmt.Println(<-ended, "has ended")
	// Output: session:1 has ended
}

// A long job runs as an alarm, in steps. Each step commits, so Kind.Get shows the job's progress,
// and after a crash the job resumes from there.
func ExampleTx_Continue() {
	type Report struct {
		Due         time.Time // zero unless the job is running
		Done, Pages int
	}
	begin := entity.Method[int, struct{}]{Kind: "report", Name: "begin"}
	reports := entity.Kind[Report]{Name: "report", Handlers: []entity.Handler[Report]{
		entity.Handle(begin, func(_ context.Context, tx *entity.Tx[Report], pages int) (struct{}, error) {
			*tx.State = Report{Due: time.Now(), Pages: pages}
			return struct{}{}, nil
		}),
		entity.Alarm(func(r *Report) time.Time { return r.Due },
			func(_ context.Context, tx *entity.Tx[Report]) error {
				r := tx.State
				r.Done++ // after the work on one page
				if r.Done < r.Pages {
					tx.Continue()
				} else {
					r.Due = time.Time{}
				}
				return nil
			}),
	}}

	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	store := service.NewStore(func(context.Context) (entity.Store, error) {
		return storetest.NewMemory(), nil // a real service uses pgstore, mysqlstore or sqlitestore
	})
	app, err := service.Start(ctx, store, service.Config{
		Kinds: []service.Kind{service.HostWithStore(reports, store)},
		Node:  membership.Config{Addr: "127.0.0.1:0"}, // omit this to accept instances on other machines
	})
	if err != nil {
		log.Fatal(err)
	}
	defer app.Close()

	if _, err := begin.Call(ctx, app.Node(), "sales", 4); err != nil {
		log.Fatal(err)
	}
	// Each refresh of a status page calls Get, which does not wait for the running step.
	for range time.Tick(10 * time.Millisecond) {
		report, err := reports.Get(ctx, app.Node(), "sales")
		if err != nil {
			log.Fatal(err)
		}
		if report.Done == report.Pages {
			fmt.Println(report.Done, "pages are done")
			break
		}
	}
	// Output: 4 pages are done
}

// A status page reads the progress of a job while a step is running. A view would wait for that step.
func ExampleKind_Get() {
	type Report struct{ Done, Pages int }
	begin := entity.Method[int, struct{}]{Kind: "report", Name: "begin"}
	render := entity.Method[int, struct{}]{Kind: "report", Name: "render"}
	slowPageBegan, slowPageEnds := make(chan struct{}, 1), make(chan struct{})
	reports := entity.Kind[Report]{Name: "report", Handlers: []entity.Handler[Report]{
		entity.Handle(begin, func(_ context.Context, tx *entity.Tx[Report], pages int) (struct{}, error) {
			tx.State.Pages = pages
			render.Send(tx, tx.Key(), 1)
			return struct{}{}, nil
		}),
		entity.Handle(render, func(_ context.Context, tx *entity.Tx[Report], page int) (struct{}, error) {
			tx.State.Done = page // readers see this once the handler has returned
			if page == 3 {
				slowPageBegan <- struct{}{}
				<-slowPageEnds
			}
			if page < tx.State.Pages {
				render.Send(tx, tx.Key(), page+1)
			}
			return struct{}{}, nil
		}),
	}}

	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	store := service.NewStore(func(context.Context) (entity.Store, error) {
		return storetest.NewMemory(), nil // a real service uses pgstore, mysqlstore or sqlitestore
	})
	app, err := service.Start(ctx, store, service.Config{
		Kinds: []service.Kind{service.HostWithStore(reports, store)},
		Node:  membership.Config{Addr: "127.0.0.1:0"}, // omit this to accept instances on other machines
	})
	if err != nil {
		log.Fatal(err)
	}
	defer app.Close()
	defer close(slowPageEnds)

	if _, err := begin.Call(ctx, app.Node(), "sales", 4); err != nil {
		log.Fatal(err)
	}
	<-slowPageBegan
	report, err := reports.Get(ctx, app.Node(), "sales")
	fmt.Println(report.Done, "of", report.Pages, err)

	// Another process needs only the database, and the kind's name and type.
	db, err := store.Open(ctx)
	if err != nil {
		log.Fatal(err)
	}
	report, err = entity.Kind[Report]{Name: "report", Store: db}.Get(ctx, nil, "sales")
	fmt.Println(report.Done, "of", report.Pages, err)
	// Output:
	// 2 of 4 <nil>
	// 2 of 4 <nil>
}

// A scan lists the states without activating their entities.
func ExampleKind_Scan() {
	score := entity.Method[int, struct{}]{Kind: "game", Name: "score"}
	games := entity.Kind[int]{Name: "game", Handlers: []entity.Handler[int]{
		entity.Handle(score, func(_ context.Context, tx *entity.Tx[int], n int) (struct{}, error) {
			*tx.State += n
			return struct{}{}, nil
		}),
	}}

	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	store := service.NewStore(func(context.Context) (entity.Store, error) {
		return storetest.NewMemory(), nil // a real service uses pgstore, mysqlstore or sqlitestore
	})
	app, err := service.Start(ctx, store, service.Config{
		Kinds: []service.Kind{service.HostWithStore(games, store)},
		Node:  membership.Config{Addr: "127.0.0.1:0"}, // omit this to accept instances on other machines
	})
	if err != nil {
		log.Fatal(err)
	}
	defer app.Close()

	for key, n := range map[string]int{"first": 2, "second": 5} {
		if _, err := score.Call(ctx, app.Node(), key, n); err != nil {
			log.Fatal(err)
		}
	}
	for item, err := range games.Scan(ctx, app.Node()) {
		fmt.Println(item.Key, item.State, err)
	}
	// Unordered output:
	// first 2 <nil>
	// second 5 <nil>
}
