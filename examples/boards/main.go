// Command boards keeps leaderboards in memory, with a server for each board, and saves them in a
// replicated store. Start the store of the example kv, and then one or more of these workers:
//
//	go run ./examples/kv
//	CLUSTERLUCK_ID=w1 CLUSTERLUCK_PORT=7023 CLUSTERLUCK_HTTP=127.0.0.1:7081 CLUSTERLUCK_MEET=127.0.0.1:7022 go run ./examples/boards
//	curl -X POST 127.0.0.1:7081/boards/chess/ada/42
//
// The route has no access control. docs/how-to/keep-state-in-a-server.md explains the program.
package main

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"os"
	"os/signal"
	"strconv"
	"syscall"
	"unicode/utf8"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/service"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	config, err := service.FromEnv()
	if err != nil {
		log.Fatal(err)
	}

	config.Servers = map[string]func(context.Context, *genserver.Server) error{Add.Server: initBoards}
	config.Handler = routes
	config.OnReady = func(node *membership.Cluster) {
		if err := node.Pool(Add.Server).Register(ctx); err != nil {
			log.Print(err)
			stop()
		}
	}
	if err := service.Run(ctx, config); err != nil {
		log.Fatal(err)
	}
}

// maxNameLen limits the names of boards and players.
const maxNameLen = 100

func validName(name string) bool { return len(name) <= maxNameLen && utf8.ValidString(name) }

func routes(node *membership.Cluster) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /boards/{board}/{player}/{score}", func(w http.ResponseWriter, r *http.Request) {
		score, err := strconv.Atoi(r.PathValue("score"))
		req := AddRequest{Board: r.PathValue("board"), Player: r.PathValue("player"), Score: score}
		if err != nil || score < 0 || !validName(req.Board) || !validName(req.Player) {
			http.Error(w, "invalid board, player or score", http.StatusBadRequest)
			return
		}

		best, err := node.Pool(Add.Server).Call(r.Context(), Add, req.Board, req)
		if err != nil {
			log.Printf("failed to add a score: %q", err) // not for the browser: it can name internal addresses
			http.Error(w, "the board is unavailable", http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(w, best)
	})
	return mux
}
