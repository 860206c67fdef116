// A web server that publishes a job for each request. The worker example handles the jobs.
//
//	go run ./web
//	curl -d '{"to": "ada@example.org"}' http://127.0.0.1:8080/emails
package main

import (
	"context"
	"encoding/json"
	"flag"
	"log"
	"net"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"holdfast.example/holdfast"
)

type email struct {
	To string `json:"to"`
}

func enqueue(emails *holdfast.Queue) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var job email
		err := json.NewDecoder(http.MaxBytesReader(w, r.Body, 10000)).Decode(&job)
		if r.Method != http.MethodPost || err != nil || job.To == "" {
			http.Error(w, `expected a POST with JSON that has the field "to"`, http.StatusBadRequest)
			return
		}
		// Without a time limit, the request would wait for the end of an outage.
		ctx, cancel := context.WithTimeout(r.Context(), 10*time.Second)
		defer cancel()
		// A caller that repeats its request with the same header does not create a second job.
		id, err := emails.PublishJSON(ctx, job, holdfast.PublishOptions{DedupID: r.Header.Get("Idempotency-Key")})
		if err != nil {
			log.Print(err)
			http.Error(w, "try again later", http.StatusServiceUnavailable)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusAccepted)
		json.NewEncoder(w).Encode(map[string]string{"id": id})
	}
}

func run(queue, address string) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	client, err := holdfast.Connect(ctx, holdfast.Options{}) // All requests share one client.
	if err != nil {
		return err
	}
	defer client.Close()
	emails, err := client.DeclareQueue(ctx, queue, holdfast.Settings{"max-deliveries": 5})
	if err != nil {
		return err
	}
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	log.Printf("listening on %s", listener.Addr())
	http.Handle("/emails", enqueue(emails))
	server := &http.Server{ReadTimeout: 10 * time.Second}
	go server.Serve(listener)
	<-ctx.Done()
	return server.Shutdown(context.Background())
}

func main() {
	queue := flag.String("queue", "emails", "the name of the queue")
	address := flag.String("listen", "127.0.0.1:8080", "the address of the web server")
	flag.Parse()
	if err := run(*queue, *address); err != nil {
		log.Fatal(err)
	}
}
