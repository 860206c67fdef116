package holdfast_test

// These tests cover what only the Go library has. The scenarios in tests/clients cover the shared behaviour.

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"holdfast.example/holdfast"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, err, target error) {
	t.Helper()
	if !errors.Is(err, target) {
		t.Errorf("got the error %v instead of %v", err, target)
	}
}

// open returns a client, a new queue with one message, and the client's log. Read the log only after closing the client.
func open(t *testing.T) (*holdfast.Client, *holdfast.Queue, *bytes.Buffer) {
	if os.Getenv("HOLDFAST_URL") == "" {
		t.Skip("this test needs a cluster in HOLDFAST_URL")
	}
	ctx, log := context.Background(), &bytes.Buffer{}
	client, err := holdfast.Connect(ctx, holdfast.Options{
		Logger:         slog.New(slog.NewTextHandler(log, nil)),
		ConnectTimeout: time.Minute, PublishTimeout: time.Minute, GracePeriod: time.Minute, CloseTimeout: time.Minute,
	})
	must(t, err)
	t.Cleanup(func() { must(t, client.Close()) })
	queue, err := client.DeclareQueue(ctx, fmt.Sprint("go-test-", time.Now().UnixNano()), nil)
	must(t, err)
	_, err = queue.Publish(ctx, []byte("first"), holdfast.PublishOptions{})
	must(t, err)
	return client, queue, log
}

func TestTypeNameSkipsWrappers(t *testing.T) {
	for want, err := range map[string]error{
		"fs.PathError": fmt.Errorf("load: %w", &fs.PathError{Err: fs.ErrNotExist}),
		"error":        fmt.Errorf("load: %w", errors.New("failed")),
	} {
		if got := holdfast.TypeName(err); got != want {
			t.Errorf("got %q instead of %q", got, want)
		}
	}
}

func TestErrorsMatchByCodeAndWrapTheirCause(t *testing.T) {
	client, queue, _ := open(t)
	ctx := context.Background()
	_, err := queue.Publish(cancelledContext(), nil, holdfast.PublishOptions{})
	wantError(t, err, holdfast.ErrTimeout)
	wantError(t, err, context.Canceled)
	_, err = client.Topic("go-missing").Publish(ctx, nil, holdfast.PublishOptions{})
	wantError(t, err, holdfast.ErrNoSuchQueue)
	_, err = client.Queue("").Publish(ctx, nil, holdfast.PublishOptions{})
	wantError(t, err, holdfast.ErrInvalid)
	_, err = queue.DeclareSchedule(ctx, "s", []byte("a"), holdfast.ScheduleOptions{Every: time.Second / 2})
	wantError(t, err, holdfast.ErrInvalid)
	_, err = queue.PublishJSON(ctx, func() {}, holdfast.PublishOptions{})
	wantError(t, err, holdfast.ErrInvalid)
	_, err = holdfast.Connect(ctx, holdfast.Options{URLs: []string{"wss://localhost/jobs"}})
	wantError(t, err, holdfast.ErrInvalid)
	must(t, client.Close())
	_, err = queue.Publish(ctx, nil, holdfast.PublishOptions{})
	wantError(t, err, holdfast.ErrClosed)
}

func TestAClientReadsTheEnvironmentAtTheFirstUseThatFindsIt(t *testing.T) {
	_, queue, _ := open(t)
	ctx, urls := context.Background(), os.Getenv("HOLDFAST_URL")
	t.Setenv("HOLDFAST_URL", "")
	must(t, holdfast.NewClient(holdfast.Options{}).Close())
	client := holdfast.NewClient(holdfast.Options{PublishTimeout: time.Minute})
	_, err := client.Queue(queue.Name()).Publish(ctx, nil, holdfast.PublishOptions{})
	wantError(t, err, holdfast.ErrInvalid)
	t.Setenv("HOLDFAST_URL", urls)
	_, err = client.Queue(queue.Name()).Publish(ctx, nil, holdfast.PublishOptions{})
	must(t, err)
	must(t, client.Close())
}

func TestAPanicIsLoggedWithItsStackAndRetried(t *testing.T) {
	client, queue, log := open(t)
	ctx, stop := context.WithCancel(context.Background())
	must(t, queue.Consume(ctx, func(_ context.Context, m *holdfast.Message) error {
		if m.Deliveries == 1 {
			panic("a bug")
		}
		stop()
		return nil
	}, holdfast.ConsumeOptions{}))
	must(t, client.Close())
	if text := log.String(); !strings.Contains(text, "a bug") || !strings.Contains(text, "client_test.go") {
		t.Errorf("the log lacks the panic or its stack: %s", text)
	}
}

func TestATimeoutIsADeadlineAndInvalidatesTheAck(t *testing.T) {
	_, queue, _ := open(t)
	ctx, stop := context.WithCancel(context.Background())
	must(t, queue.Consume(ctx, func(ctx context.Context, m *holdfast.Message) error {
		<-ctx.Done()
		wantError(t, ctx.Err(), context.DeadlineExceeded)
		wantError(t, context.Cause(ctx), holdfast.ErrTimeout)
		wantError(t, m.Ack(), holdfast.ErrRevoked)
		stop()
		return nil
	}, holdfast.ConsumeOptions{Timeout: time.Millisecond}))
}

func TestAHandlerKeepsItsContextAndCanPublishDuringAShutdown(t *testing.T) {
	type key struct{}
	client, queue, _ := open(t)
	ctx, stop := context.WithCancel(context.WithValue(context.Background(), key{}, "value"))
	must(t, queue.Consume(ctx, func(ctx context.Context, _ *holdfast.Message) error {
		stop()
		go client.Close()
		for queue.Consume(cancelledContext(), ignore, holdfast.ConsumeOptions{}) == nil {
			time.Sleep(time.Millisecond) // Consume fails as soon as Close has begun.
		}
		if _, err := queue.Publish(ctx, nil, holdfast.PublishOptions{}); err != nil || ctx.Value(key{}) != "value" {
			t.Errorf("the publish returned %v, and the context has the value %v", err, ctx.Value(key{}))
		}
		return nil
	}, holdfast.ConsumeOptions{}))
}

func ignore(context.Context, *holdfast.Message) error { return nil }

func cancelledContext() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}

func TestABurstOfCancellationsNeedsFewFileDescriptors(t *testing.T) {
	_, queue, _ := open(t)
	ctx, jobs, results := context.Background(), make([]holdfast.Outgoing, 1000), make(chan error, 1000)
	for n := range jobs {
		jobs[n] = holdfast.Outgoing{Body: []byte("a"), Options: holdfast.PublishOptions{JobID: fmt.Sprint(n)}}
	}
	_, err := queue.PublishMany(ctx, jobs)
	must(t, err)
	for _, job := range jobs {
		go func(id string) { results <- queue.CancelJob(ctx, id) }(job.Options.JobID)
	}
	for range jobs {
		must(t, <-results)
		if files, _ := os.ReadDir("/proc/self/fd"); len(files) > 200 {
			t.Fatalf("%d files are open", len(files))
		}
	}
}
