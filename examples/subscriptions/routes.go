package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net/http"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
)

// requestTimeout limits a client's wait while the database is down.
const requestTimeout = 10 * time.Second

func routes(node *membership.Cluster, db *database) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("GET /{$}", adminPage(db))
	mux.HandleFunc("POST /sign-up", func(w http.ResponseWriter, r *http.Request) {
		if !require(w, r, "email", "name", "card") {
			return
		}
		added, err := db.signUp(r.Context(), r.FormValue("email"), r.FormValue("name"), r.FormValue("card"))
		if err == nil && !added {
			http.Error(w, "a customer with this address exists", http.StatusConflict)
			return
		}
		reply(w, "signed up", err)
	})

	// The field "request" is the request ID. A repetition gets the first reply from any instance.
	mux.HandleFunc("POST /add-seat", func(w http.ResponseWriter, r *http.Request) {
		seats, err := addSeat.CallWithID(r.Context(), node, r.FormValue("email"), r.FormValue("request"), none{})
		reply(w, fmt.Sprint(seats, " seats"), err)
	})
	mux.HandleFunc("POST /set-card", func(w http.ResponseWriter, r *http.Request) {
		if !require(w, r, "card") {
			return
		}
		_, err := setCard.CallWithID(r.Context(), node, r.FormValue("email"), r.FormValue("request"), r.FormValue("card"))
		reply(w, "card replaced", err)
	})
	mux.HandleFunc("POST /cancel", func(w http.ResponseWriter, r *http.Request) {
		_, err := cancel.CallWithID(r.Context(), node, r.FormValue("email"), r.FormValue("request"), none{})
		reply(w, "canceled", err)
	})
	return http.NewCrossOriginProtection().Handler(withDeadline(mux))
}

// withDeadline bounds the calls and the SQL statements of each request.
func withDeadline(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, stop := context.WithTimeout(r.Context(), requestTimeout)
		defer stop()
		next.ServeHTTP(w, r.WithContext(ctx))
	})
}

// require reports whether each field holds a short line of text, and rejects the request otherwise.
func require(w http.ResponseWriter, r *http.Request, fields ...string) bool {
	for _, field := range fields {
		value := r.FormValue(field)
		if value == "" || len(value) > 200 || !printable(value) {
			http.Error(w, "invalid "+field+": want 1 to 200 bytes of text", http.StatusBadRequest)
			return false
		}
	}
	return true
}

func printable(s string) bool {
	return utf8.ValidString(s) && !strings.ContainsFunc(s, unicode.IsControl)
}

// reply reports an error, or returns a browser to the admin page.
func reply(w http.ResponseWriter, result string, err error) {
	switch {
	case err == nil:
		w.Header().Set("Location", "/")
		w.WriteHeader(http.StatusSeeOther)
		fmt.Fprintln(w, result)
	case errors.Is(err, errNoSubscription):
		http.Error(w, errNoSubscription.Error(), http.StatusUnprocessableEntity)
	case errors.Is(err, entity.ErrRequestID):
		http.Error(w, "the request ID was used for another request", http.StatusUnprocessableEntity)
	case errors.Is(err, entity.ErrKey):
		http.Error(w, "invalid email", http.StatusUnprocessableEntity)
	default:
		log.Printf("request failed: %q", err) // not for the client: it can name the database and its user
		http.Error(w, "send the request again", http.StatusServiceUnavailable)
	}
}
