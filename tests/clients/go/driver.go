// The Go library's driver for scenarios.json. ../README.md specifies its interface.
package main

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"log/slog"
	"math"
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

// DriverError is the error of a handler that fails.
type DriverError string

func (e DriverError) Error() string { return string(e) }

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

// A logWriter prints each line of a slog.TextHandler as an event.
type logWriter struct{}

func (logWriter) Write(line []byte) (int, error) {
	levels := map[string]string{"level=INFO": "info", "level=WARN": "warning", "level=ERROR": "error"}
	emit("log", fields{"level": levels[strings.Fields(string(line))[1]], "text": string(line)}, nil)
	return len(line), nil
}

func declare(ctx context.Context, client *holdfast.Client) (err error) {
	settings := holdfast.Settings{}
	if name, value, ok := strings.Cut(args["settings"], ":"); ok {
		settings[name], _ = strconv.Atoi(value)
	}
	switch args["what"] {
	case "topic":
		_, err = client.DeclareTopic(ctx, args["queue"], settings)
	case "subscription":
		options := holdfast.SubscriptionOptions{Topic: args["topic"], Settings: settings}
		_, err = client.DeclareSubscription(ctx, args["queue"], options)
	case "promotion":
		err = client.Promote(ctx, args["queue"], args["id"])
	case "binding":
		err = client.Bind(ctx, args["queue"], holdfast.SubscriptionOptions{Topic: args["topic"], Policy: args["policy"]})
	default:
		_, err = client.DeclareQueue(ctx, args["queue"], settings)
	}
	if err == nil {
		emit("declared", fields{}, nil)
	}
	return err
}

func deliverAt() (at time.Time) {
	if ms, err := strconv.ParseInt(args["deliverat"], 10, 64); err == nil {
		at = time.UnixMilli(ms).In(time.FixedZone("", 3600))
	}
	return at
}

func statusFields(s holdfast.ScheduleStatus, err error) (fields, error) {
	return fields{
		"state": s.State, "failure": s.Failure, "nextAt": max(s.NextAt.UnixMilli(), 0), "lastAt": max(s.LastAt.UnixMilli(), 0),
		"lastId": s.LastID, "published": s.Published, "created": s.Created, "changed": s.Changed,
	}, err
}

func callOne(ctx context.Context, client *holdfast.Client, verb, name string) (fields, error) {
	queue := client.Queue(args["queue"])
	target := queue.Destination
	if args["what"] == "topic" {
		target = client.Topic(args["queue"]).Destination
	}
	switch verb {
	case "job":
		job, err := queue.GetJob(ctx, name)
		return fields{"id": job.ID, "state": job.State, "readyAt": job.ReadyAt.UnixMilli(), "outcome": job.Outcome,
			"attempts": job.Attempts, "consumer": job.Consumer, "lastError": job.LastError,
			"hasFinished": !job.FinishedAt.IsZero()}, err
	case "cancel":
		return fields{}, queue.CancelJob(ctx, name)
	case "stop":
		return fields{}, queue.CancelJobInFlight(ctx, name)
	case "at":
		return fields{}, queue.RescheduleJob(ctx, name, deliverAt())
	case "after":
		return fields{}, queue.RescheduleJobAfter(ctx, name, seconds("delay"))
	case "declare":
		attributes := map[string]string{}
		if task, ok := args["task"]; ok {
			attributes["task"] = task
		}
		return statusFields(target.DeclareSchedule(ctx, name, []byte(args["body"]), holdfast.ScheduleOptions{
			Cron: args["cron"], TimeZone: args["time-zone"], Every: seconds("every"), SkipOverlap: args["skip-overlap"] != "",
			Key: args["key"], Kind: args["kind"], Subject: args["topic"], Attributes: attributes,
		}))
	case "publish":
		if args["timeout"] != "" {
			var cancel func()
			ctx, cancel = context.WithTimeout(ctx, seconds("timeout"))
			defer cancel()
		}
		_, err := target.Publish(ctx, []byte(name), holdfast.PublishOptions{})
		return fields{}, err
	case "wait":
		waitForGate()
		return fields{}, nil
	case "pause":
		return fields{}, target.PauseSchedule(ctx, name)
	case "resume":
		return fields{}, target.ResumeSchedule(ctx, name)
	case "delete":
		return fields{}, target.DeleteSchedule(ctx, name)
	}
	return statusFields(target.GetSchedule(ctx, name))
}

func call(ctx context.Context, client *holdfast.Client) error {
	for _, text := range strings.Split(args["calls"], ",") {
		verb, name, _ := strings.Cut(text, ":")
		line, err := callOne(ctx, client, verb, name)
		line["code"] = 0
		emit("result", line, err)
	}
	return nil
}

func readMessages() (messages []holdfast.Outgoing) {
	options := holdfast.PublishOptions{
		Key: args["key"], DedupID: args["dedupid"], Attributes: map[string]string{},
		DeliverAt: deliverAt(), JobID: args["jobid"], Replace: args["replace"] != "",
		Delay: seconds("delay"), TTL: seconds("ttl"), Priority: number("priority"),
		Durability: holdfast.Durability(number("durability")),
		Kind:       args["kind"], Subject: args["topic"], Binary: args["hex"] != "",
	}
	if name, value, ok := strings.Cut(args["attribute"], ":"); ok {
		options.Attributes[name] = value
	}
	if args["traceparent"] != "" {
		options.Attributes["traceparent"] = args["traceparent"]
	}
	if args["durability"] == "0" {
		options.Durability = holdfast.InMemory
	}
	text, err := os.ReadFile(args["bodies"])
	if err != nil {
		panic(err)
	}
	for _, line := range strings.Split(strings.TrimSuffix(string(text), "\n"), "\n") {
		message := holdfast.Outgoing{Body: []byte(line), Options: options}
		if options.Binary {
			message.Body, _ = hex.DecodeString(line)
		} else if args["json"] != "" {
			message, _ = holdfast.JSON(json.RawMessage(line), options)
		}
		messages = append(messages, message)
	}
	return messages
}

func report(n int, result holdfast.Result) {
	if result.Err != nil {
		emit("failed", fields{"n": n}, result.Err)
	} else {
		emit("published", fields{"n": n, "id": result.ID, "duplicate": result.IsDuplicate, "job": result.Job,
			"started": result.Started}, nil)
	}
}

func publish(ctx context.Context, client *holdfast.Client) error {
	var targets []holdfast.Destination
	for _, name := range strings.Split(args["queue"], ",") {
		if args["what"] == "topic" {
			targets = append(targets, client.Topic(name).Destination)
		} else {
			targets = append(targets, client.Queue(name).Destination)
		}
	}
	if args["many"] != "" {
		results, _ := targets[0].PublishMany(ctx, readMessages())
		for n, result := range results {
			report(n, result)
		}
		return nil
	}
	var results sync.WaitGroup
	for n, message := range readMessages() {
		ctx, cancel := context.WithCancel(ctx)
		pending := targets[n%len(targets)].PublishAsync(ctx, message.Body, message.Options)
		emit("accepted", fields{"n": n}, nil)
		if args["timeout"] != "" {
			time.AfterFunc(seconds("timeout"), cancel)
		}
		results.Add(1)
		go func(n int) {
			defer results.Done()
			defer cancel()
			report(n, <-pending)
		}(n)
		if args["serial"] != "" {
			results.Wait()
		}
	}
	if args["serial"] != "" {
		<-terminated.Done()
	}
	results.Wait()
	return nil
}

// The destinations for the options forward and announce, or nil.
var forward, announce holdfast.Target

// receive adds the outputs that the options request, and prints the message.
func receive(m *holdfast.Message) {
	if forward != nil && m.PublishOnAck(forward, m.Body, holdfast.PublishOptions{Key: m.ID, DeliverAt: deliverAt()}) != nil ||
		announce != nil && m.PublishOnAck(announce, m.Body, holdfast.PublishOptions{}) != nil {
		panic("cannot add an output")
	}
	line := fields{
		"queue": m.Queue, "id": m.ID, "body": string(m.Body), "deliveries": m.Deliveries, "receivedAt": m.ReceivedAt.Unix(),
		"key": m.Key, "attributes": m.Attributes, "traceparent": m.Attributes["traceparent"],
		"kind": m.Kind, "topic": m.Subject, "sequenceNumber": m.SequenceNumber,
	}
	if !m.AcceptedAt.IsZero() {
		line["acceptedAt"] = m.AcceptedAt.UnixMilli()
	}
	if m.Binary {
		line["body"], line["hex"] = nil, hex.EncodeToString(m.Body)
	}
	if value := any(nil); m.Attributes["content-type"] == "application/json" && m.JSON(&value) == nil {
		line["json"] = value
	}
	emit("message", line, nil)
}

// actionFor returns the word of README.md that applies to this delivery, if there is one.
func actionFor(m *holdfast.Message) string {
	for word, lastDelivery := range map[string]int{"wait": math.MaxInt, "reject": math.MaxInt, "fail": 2, "block": 1, "later": 1, "snooze": 1, "hold": 1} {
		if strings.HasPrefix(string(m.Body), word) && m.Deliveries <= lastDelivery {
			return word
		}
	}
	return ""
}

func waitForGate() {
	for _, err := os.Stat(args["gate"]); err != nil; _, err = os.Stat(args["gate"]) {
		time.Sleep(20 * time.Millisecond)
	}
}

// blocked is read-locked by each handler that waits for its cancellation, so that it can print that before the exit.
var blocked sync.RWMutex

func handle(ctx context.Context, m *holdfast.Message) error {
	receive(m)
	switch actionFor(m) {
	case "wait":
		waitForGate()
	case "block":
		blocked.RLock()
		defer blocked.RUnlock()
		<-ctx.Done()
		emit("cancelled", fields{}, nil)
	case "fail":
		return DriverError(m.Body)
	case "snooze":
		if _, err := os.Stat(args["gate"]); err != nil {
			return holdfast.Snooze(time.Hour, errors.New("busy"))
		}
	case "hold":
		if _, err := os.Stat(args["gate"]); err != nil {
			return holdfast.SnoozeQueue(5*time.Second, errors.New("busy"))
		}
	case "later":
		return holdfast.RetryAfter(2*time.Second, nil)
	case "reject":
		return holdfast.Reject(errors.New(string(m.Body)))
	}
	return nil
}

// nack applies the words later and reject through the message's methods. It returns false for other messages.
func nack(m *holdfast.Message) bool {
	switch actionFor(m) {
	case "later":
		return m.RetryAfter(2*time.Second, "") == nil
	case "reject":
		return m.Reject(string(m.Body)) == nil
	}
	return false
}

func handleManually(_ context.Context, m *holdfast.Message) error {
	receive(m)
	go func() {
		if waitForGate(); !nack(m) {
			m.Ack()
		}
	}()
	return nil
}

func handleBatch(_ context.Context, messages []*holdfast.Message) (err error) {
	emit("batch", fields{"size": len(messages)}, nil)
	for _, m := range messages {
		if receive(m); !nack(m) && actionFor(m) == "fail" {
			err = DriverError(m.Body)
		}
	}
	if actionFor(messages[0]) == "wait" {
		waitForGate()
	}
	return err
}

func consumeOne(ctx context.Context, queue *holdfast.Queue) error {
	options := holdfast.ConsumeOptions{
		Concurrency: number("concurrency"), Prefetch: number("prefetch"),
		Timeout: seconds("timeout"), ManualAck: args["manual"] != "",
	}
	if args["batch"] != "" {
		batch := holdfast.BatchOptions{ConsumeOptions: options, MaxSize: number("batch"), MaxWait: seconds("batch-wait")}
		return queue.ConsumeBatch(ctx, handleBatch, batch)
	} else if options.ManualAck {
		return queue.Consume(ctx, handleManually, options)
	}
	return queue.Consume(ctx, handle, options)
}

func consume(ctx context.Context, client *holdfast.Client) (err error) {
	if args["forward"] != "" {
		forward = client.Queue(args["forward"])
	}
	if args["announce"] != "" {
		announce = client.Topic(args["announce"])
	}
	names, results := strings.Split(args["queue"], ","), make(chan error)
	for _, name := range names {
		go func(name string) { results <- consumeOne(ctx, client.Queue(name)) }(name)
	}
	for range names {
		err = errors.Join(err, <-results)
	}
	return err
}

func newClient(ctx context.Context, options holdfast.Options) (*holdfast.Client, error) {
	if args["lazy"] != "" {
		return holdfast.NewClient(options), nil
	}
	return holdfast.Connect(ctx, options)
}

// terminated ends at SIGTERM.
var terminated context.Context

func main() {
	for _, pair := range os.Args[2:] {
		name, value, _ := strings.Cut(pair, "=")
		args[name] = value
	}
	if args["default-log"] == "" {
		slog.SetDefault(slog.New(slog.NewTextHandler(logWriter{}, nil)))
	}
	ctx := context.Background()
	var stop func()
	terminated, stop = signal.NotifyContext(ctx, syscall.SIGTERM)
	defer stop()
	publishTimeout := seconds("publish-timeout")
	if args["publish-timeout"] == "none" {
		publishTimeout = -1
	}
	client, err := newClient(ctx, holdfast.Options{
		URLs:           strings.Split(args["urls"], ","),
		AccessKey:      args["access-key"],
		CA:             args["ca"],
		Listener:       func(event holdfast.Event) { emit(string(event.Type), fields{}, event.Err) },
		ConnectTimeout: seconds("connect-timeout"),
		PublishTimeout: publishTimeout,
		OutageTimeout:  seconds("outage-timeout"),
		GracePeriod:    seconds("grace"),
		CloseTimeout:   seconds("close-timeout"),
		Heartbeat:      seconds("heartbeat"),
		MaxPending:     number("max-pending"),
	})
	if err != nil {
		emit("error", fields{}, err)
		return
	}
	if args["cancel"] != "" {
		ctx = terminated
	} else {
		context.AfterFunc(terminated, func() { client.Close() })
	}
	jobs := map[string]func(context.Context, *holdfast.Client) error{
		"declare": declare, "publish": publish, "consume": consume, "call": call,
	}
	if err := jobs[os.Args[1]](ctx, client); err != nil {
		emit("error", fields{}, err)
	}
	emit("closed", fields{}, client.Close())
	blocked.Lock()
}
