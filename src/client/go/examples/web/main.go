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
	"sync/atomic"
	"syscall"
	"time"

	"holdfast.example/holdfast"
)

type email struct {
	To string `json:"to"`
}

func enqueue(client *holdfast.Client, queue string) http.HandlerFunc {
	var isDeclared atomic.Bool
	// The first request that reaches the cluster declares the queue.
	publish := func(ctx context.Context, job email, options holdfast.PublishOptions) (string, error) {
		if !isDeclared.Load() {
			if _, err := client.DeclareQueue(ctx, queue, holdfast.Settings{"max-deliveries": 5}); err != nil {
				return "", err
			}
			isDeclared.Store(true)
		}
		return client.Queue(queue).PublishJSON(ctx, job, options)
	}
	return func(w http.ResponseWriter, r *http.Request) {
		var job email
		err := json.NewDecoder(http.MaxBytesReader(w, r.Body, 10000)).Decode(&job)
		if r.Method != http.MethodPost || err != nil || job.To == "" {
			http.Error(w, `expected a POST with JSON that has the field "to"`, http.StatusBadRequest)
			return
		}
		// A caller that repeats its request with the same header does not create a second job.
		id, err := publish(r.Context(), job, holdfast.PublishOptions{DedupID: r.Header.Get("Idempotency-Key")})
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
	// All requests share one client. It connects at its first use, so the server also starts while the cluster is down.
	client := holdfast.NewClient(holdfast.Options{ConnectTimeout: 10 * time.Second})
	defer client.Close()
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	log.Printf("listening on %s", listener.Addr())
	http.Handle("/emails", enqueue(client, queue))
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
