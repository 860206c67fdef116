package otelholdfast_test

import (
	"context"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"testing"
	"time"

	"go.opentelemetry.io/otel/codes"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"

	"holdfast.example/holdfast"
	"holdfast.example/holdfast/otelholdfast"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func checkSpan(t *testing.T, span sdk.ReadOnlySpan, kind trace.SpanKind, parent trace.SpanContext, want map[string]string) {
	t.Helper()
	if span.SpanKind() != kind || span.Parent().SpanID() != parent.SpanID() {
		t.Errorf("%s has the kind %s and the parent %s", span.Name(), span.SpanKind(), span.Parent().SpanID())
	}
	got := map[string]string{"name": span.Name()}
	for _, pair := range span.Attributes() {
		got[string(pair.Key)] = pair.Value.Emit()
	}
	want["messaging.system"], want["messaging.destination.name"] = "holdfast", "go-traced"
	for name, value := range want {
		if got[name] != value {
			t.Errorf("%s has %s = %q instead of %q", span.Name(), name, got[name], value)
		}
	}
}

func TestTheTraceContinuesAcrossTheQueue(t *testing.T) {
	if os.Getenv("HOLDFAST_URL") == "" {
		t.Skip("this test needs a cluster in HOLDFAST_URL")
	}
	ctx := context.Background()
	recorder := tracetest.NewSpanRecorder()
	provider := sdk.NewTracerProvider(sdk.WithSpanProcessor(recorder))
	client, err := holdfast.Connect(ctx, holdfast.Options{
		Tracer: otelholdfast.NewTracer(provider), Logger: slog.New(slog.NewTextHandler(io.Discard, nil)),
		ConnectTimeout: time.Minute,
	})
	must(t, err)
	defer client.Close()
	queue, err := client.DeclareQueue(ctx, "go-traced", nil)
	must(t, err)

	requestCtx, request := provider.Tracer("test").Start(ctx, "request")
	id, err := queue.Publish(requestCtx, []byte("a"), holdfast.PublishOptions{})
	must(t, err)
	consumeCtx, stop := context.WithCancel(ctx)
	must(t, queue.Consume(consumeCtx, func(ctx context.Context, m *holdfast.Message) error {
		if m.Deliveries == 1 {
			return &fs.PathError{Err: fs.ErrNotExist}
		}
		_, query := provider.Tracer("test").Start(ctx, "query")
		query.End()
		stop()
		return nil
	}, holdfast.ConsumeOptions{}))
	spans := recorder.Ended()
	send, failed, query, processed := spans[0], spans[1], spans[2], spans[3]
	checkSpan(t, send, trace.SpanKindProducer, request.SpanContext(),
		map[string]string{"name": "send go-traced", "messaging.operation.type": "send", "messaging.message.id": id})
	checkSpan(t, failed, trace.SpanKindConsumer, send.SpanContext(), map[string]string{"error.type": "fs.PathError"})
	checkSpan(t, processed, trace.SpanKindConsumer, send.SpanContext(),
		map[string]string{"name": "process go-traced", "messaging.operation.type": "process", "messaging.message.id": id})
	if failed.Status().Code != codes.Error || !query.Parent().Equal(processed.SpanContext()) {
		t.Errorf("the failure has the status %v, and the query has the parent %v", failed.Status(), query.Parent())
	}

	_, err = queue.PublishMany(ctx, make([]holdfast.Outgoing, 2))
	must(t, err)
	consumeCtx, stop = context.WithCancel(ctx)
	must(t, queue.ConsumeBatch(consumeCtx, func(context.Context, []*holdfast.Message) error {
		stop()
		return nil
	}, holdfast.BatchOptions{MaxSize: 2, MaxWait: time.Hour}))
	spans = recorder.Ended()[len(spans):]
	checkSpan(t, spans[2], trace.SpanKindConsumer, trace.SpanContext{}, map[string]string{"messaging.batch.message_count": "2"})
	if links := spans[2].Links(); len(links) != 2 || links[1].SpanContext.SpanID() != spans[1].SpanContext().SpanID() {
		t.Errorf("the batch has the links %v", links)
	}
}
