// A worker that handles the jobs of the web and outbox examples, with retries and a graceful shutdown.
//
//	go run ./worker
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"holdfast.example/holdfast"
)

var errRateLimited = errors.New("the mail service is busy")

// sendEmail simulates a mail service. It throttles busy@... for two seconds, and fails once for flaky@...
func sendEmail(ctx context.Context, to string, message *holdfast.Message) error {
	select {
	case <-time.After(200 * time.Millisecond):
	case <-ctx.Done():
		return ctx.Err()
	}
	if time.Since(message.ReceivedAt) < 2*time.Second && strings.HasPrefix(to, "busy@") {
		return errRateLimited
	} else if message.Deliveries == 1 && strings.HasPrefix(to, "flaky@") {
		return errors.New("the mail service closed the connection")
	}
	return nil
}

func handle(ctx context.Context, message *holdfast.Message) error {
	var email struct{ To string }
	// A retry cannot fix an invalid job, so it becomes a dead letter at once.
	if err := message.JSON(&email); err != nil {
		return holdfast.Reject(err)
	} else if !strings.Contains(email.To, "@") {
		return holdfast.Reject(fmt.Errorf("invalid address: %s", email.To))
	}
	log.Printf("sending to %s", email.To)
	if err := sendEmail(ctx, email.To, message); errors.Is(err, errRateLimited) {
		return holdfast.Snooze(2*time.Second, err) // A rate limit is not the job's fault, so this uses no attempt.
	} else if err != nil {
		return err // The library logs the error and retries the job with the queue's backoff.
	}
	log.Printf("sent to %s", email.To)
	return nil
}

func run(queue string) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	client, err := holdfast.Connect(ctx, holdfast.Options{})
	if err != nil {
		return err
	}
	defer client.Close()
	emails, err := client.DeclareQueue(ctx, queue, holdfast.Settings{"max-deliveries": 5})
	if err != nil {
		return err
	}
	// When ctx ends, Consume lets the running handlers finish. After the grace period, it cancels them and requeues
	// their jobs.
	return emails.Consume(ctx, handle, holdfast.ConsumeOptions{Concurrency: 8, Timeout: time.Minute})
}

func main() {
	queue := flag.String("queue", "emails", "the name of the queue")
	flag.Parse()
	if err := run(*queue); err != nil {
		log.Fatal(err)
	}
}
