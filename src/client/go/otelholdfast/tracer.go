// Package otelholdfast traces a Holdfast client with OpenTelemetry, following the semantic conventions for messaging.
// It is a separate module, so that the library itself does not depend on OpenTelemetry.
//
//	client, err := holdfast.Connect(ctx, holdfast.Options{Tracer: otelholdfast.NewTracer(nil)})
package otelholdfast

import (
	"context"
	"errors"
	"strconv"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"holdfast.example/holdfast"
)

const messageID = attribute.Key("messaging.message.id")

// The global propagator does nothing by default, so the W3C format is used regardless of it.
var propagator = propagation.TraceContext{}

type tracer struct{ spans trace.Tracer }

// NewTracer returns a tracer that creates a span for each publish and each handler call. The context crosses the queue
// in the attributes traceparent and tracestate. If provider is nil, the tracer uses the global provider.
func NewTracer(provider trace.TracerProvider) holdfast.Tracer {
	if provider == nil {
		provider = otel.GetTracerProvider()
	}
	return tracer{provider.Tracer("holdfast")}
}

// StartSend starts the span of a publish. If the message already has a trace context, that context is not replaced, so
// an outbox relay can continue the original trace.
func (t tracer) StartSend(ctx context.Context, destination string, attributes map[string]string) func(string, error) {
	links := linksTo(attributes)
	ctx, span := t.start(ctx, "send", destination, trace.WithSpanKind(trace.SpanKindProducer), trace.WithLinks(links...))
	if len(links) == 0 {
		propagator.Inject(ctx, propagation.MapCarrier(attributes))
	}
	return func(id string, err error) {
		if id != "" {
			span.SetAttributes(messageID.String(id))
		}
		end(span, err)
	}
}

// StartProcess links the span to each message's context. The context of a single message is also the parent.
func (t tracer) StartProcess(ctx context.Context, messages []*holdfast.Message, isBatch bool) (context.Context, func(error)) {
	var links []trace.Link
	for _, message := range messages {
		links = append(links, linksTo(message.Attributes)...)
	}
	options := []trace.SpanStartOption{trace.WithSpanKind(trace.SpanKindConsumer), trace.WithLinks(links...)}
	if isBatch {
		options = append(options, trace.WithAttributes(attribute.Int("messaging.batch.message_count", len(messages))))
	} else {
		options = append(options, trace.WithAttributes(messageID.String(messages[0].ID)))
	}
	if isBatch || len(links) == 0 {
		options = append(options, trace.WithNewRoot())
	} else {
		ctx = trace.ContextWithRemoteSpanContext(ctx, links[0].SpanContext)
	}
	ctx, span := t.start(ctx, "process", messages[0].Queue, options...)
	return ctx, func(err error) { end(span, err) }
}

func (t tracer) start(ctx context.Context, operation, destination string, options ...trace.SpanStartOption) (context.Context, trace.Span) {
	return t.spans.Start(ctx, operation+" "+destination, append(options, trace.WithAttributes(
		attribute.String("messaging.system", "holdfast"),
		attribute.String("messaging.operation.name", operation),
		attribute.String("messaging.operation.type", operation),
		attribute.String("messaging.destination.name", destination),
	))...)
}

func end(span trace.Span, err error) {
	if err != nil {
		errorType := holdfast.TypeName(err)
		if failure := (*holdfast.Error)(nil); errors.As(err, &failure) {
			errorType = strconv.Itoa(failure.Code)
		}
		span.SetAttributes(attribute.String("error.type", errorType))
		span.SetStatus(codes.Error, err.Error())
	}
	span.End()
}

// linksTo returns a link to the context in a message's attributes, if they have one.
func linksTo(attributes map[string]string) []trace.Link {
	link := trace.LinkFromContext(propagator.Extract(context.Background(), propagation.MapCarrier(attributes)))
	if !link.SpanContext.IsValid() {
		return nil
	}
	return []trace.Link{link}
}
