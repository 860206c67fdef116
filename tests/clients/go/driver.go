// The Go library's driver for scenarios.json. ../README.md specifies its interface.
package main

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"holdfast.example/holdfast"
)

type fields map[string]any

var args = map[string]string{}

func number(name string) int {
	n, _ := strconv.Atoi(args[name])
	return n
}

func seconds(name string) time.Duration { return time.Duration(number(name)) * time.Second }

func emit(event string, line fields, err error) {
	line["event"] = event
	var failure *holdfast.Error
	if errors.As(err, &failure) {
		line["code"], line["reason"] = failure.Code, failure.Reason
	}
	json.NewEncoder(os.Stdout).Encode(line)
}

func publish(queue *holdfast.Queue) error {
	options := holdfast.PublishOptions{
		Key: args["key"], Traceparent: args["traceparent"], DedupID: args["dedupid"],
		DelaySecs: number("delay"), TTLSecs: number("ttl"), Durability: number("durability"), Priority: number("priority"),
		Kind: args["kind"], Topic: args["topic"], Binary: args["hex"] != "",
	}
	if name, value, ok := strings.Cut(args["attribute"], ":"); ok {
		options.Attributes = map[string]string{name: value}
	}
	if args["durability"] == "0" {
		options.Durability = holdfast.InMemory
	}
	text, err := os.ReadFile(args["bodies"])
	if err != nil {
		return err
	}
	var results sync.WaitGroup
	for n, line := range strings.Split(strings.TrimSuffix(string(text), "\n"), "\n") {
		body := []byte(line)
		if options.Binary {
			body, _ = hex.DecodeString(line)
		}
		ctx, cancel := context.WithCancel(context.Background())
		pending := queue.Submit(ctx, body, options)
		emit("accepted", fields{"n": n}, nil)
		if args["timeout"] != "" {
			time.AfterFunc(seconds("timeout"), cancel)
		}
		results.Add(1)
		go func(n int) {
			defer results.Done()
			defer cancel()
			if result := <-pending; result.Err != nil {
				emit("failed", fields{"n": n}, result.Err)
			} else {
				emit("published", fields{"n": n, "id": result.ID}, nil)
			}
		}(n)
	}
	results.Wait()
	return nil
}

func handle(_ context.Context, m holdfast.Message) error {
	text := string(m.Body)
	line := fields{
		"id": m.ID, "body": text, "deliveries": m.Deliveries, "receivedAt": m.ReceivedAtSecs,
		"key": m.Key, "attributes": m.Attributes, "traceparent": m.Traceparent,
		"kind": m.Kind, "topic": m.Topic, "sequenceNumber": m.SequenceNumber, "acceptedAt": m.AcceptedAtMs,
	}
	if m.Binary {
		line["body"], line["hex"] = nil, hex.EncodeToString(m.Body)
	}
	emit("message", line, nil)
	switch {
	case strings.HasPrefix(text, "wait"):
		for _, err := os.Stat(args["gate"]); err != nil; _, err = os.Stat(args["gate"]) {
			time.Sleep(20 * time.Millisecond)
		}
	case strings.HasPrefix(text, "fail") && m.Deliveries < 3:
		return errors.New(text)
	case strings.HasPrefix(text, "reject"):
		return holdfast.Reject(text)
	}
	return nil
}

func main() {
	for _, pair := range os.Args[2:] {
		name, value, _ := strings.Cut(pair, "=")
		args[name] = value
	}
	ctx := context.Background()
	terminated, _ := signal.NotifyContext(ctx, syscall.SIGTERM)
	queue, err := holdfast.Connect(ctx, args["urls"], holdfast.Options{
		Login:          args["login"],
		CA:             args["ca"],
		Listener:       func(event holdfast.Event) { emit(event.Type, fields{}, event.Err) },
		ConnectTimeout: seconds("connect-timeout"),
		OutageTimeout:  seconds("outage-timeout"),
		CloseTimeout:   seconds("close-timeout"),
		MaxPending:     number("max-pending"),
	})
	if err != nil {
		emit("error", fields{}, err)
		return
	}
	if args["cancel"] != "" {
		ctx = terminated
	} else {
		go func() {
			<-terminated.Done()
			queue.Close()
		}()
	}
	if os.Args[1] == "publish" {
		err = publish(queue)
	} else {
		options := holdfast.ConsumeOptions{Capacity: number("capacity"), RetryDelaySecs: number("retry-delay")}
		err = queue.Consume(ctx, options, handle)
	}
	if err != nil {
		emit("error", fields{}, err)
	}
	emit("closed", fields{}, queue.Close())
}
