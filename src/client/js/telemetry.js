// OpenTelemetry spans that follow the semantic conventions for messaging. The package @opentelemetry/api is optional.
// Without it, or without a registered SDK, publishing and processing are not traced.
"use strict";
const { HoldfastError, describe, typeOf } = require("./errors.js");

const UNTRACED = {
  send: (destination, request, action) => action(request),
  withContext: (request) => request,
  process: (destination, messages, isBatch, action) => action(),
};

/** Returns an object whose send() and process() run an action, inside a span if tracing is available. */
function loadTelemetry(isEnabled) {
  if (!isEnabled) return UNTRACED;
  try {
    return new Tracing(require("@opentelemetry/api")); // Bundlers treat a require() in a try block as optional.
  } catch {
    return UNTRACED;
  }
}

class Tracing {
  #api;
  #tracer;

  constructor(api) {
    this.#api = api;
    this.#tracer = api.trace.getTracer("holdfast");
  }

  /** Adds the trace context to the attributes of the publish request, and calls the action with that request. */
  send(destination, request, action) {
    const { context, SpanKind } = this.#api;
    // If the message already has a trace context, that context is not replaced, so an outbox relay can continue the
    // original trace.
    const links = this.#linksTo(request.attributes);
    const options = { kind: SpanKind.PRODUCER, links, attributes: {} };
    return this.#inSpan("send", destination, options, context.active(), async (span, spanContext) => {
      const confirm = await action(this.withContext(request, spanContext));
      span.setAttribute("messaging.message.id", confirm.id);
      return confirm;
    });
  }

  /** Returns the publish request with the trace context in its attributes, unless it already has a context. */
  withContext(request, context = this.#api.context.active()) {
    const injected = {};
    if (this.#linksTo(request.attributes).length === 0) this.#api.propagation.inject(context, injected);
    if (Object.keys(injected).length === 0) return request;
    return { ...request, attributes: { ...request.attributes, ...injected } };
  }

  /**
   * Calls the handler in a span that links to each message's context. The context of a single message is also the
   * span's parent.
   */
  process(destination, messages, isBatch, action) {
    const { ROOT_CONTEXT, propagation, SpanKind } = this.#api;
    const links = messages.flatMap((message) => this.#linksTo(message.attributes));
    const attributes = isBatch
      ? { "messaging.batch.message_count": messages.length }
      : { "messaging.message.id": messages[0].id };
    const parent = isBatch ? ROOT_CONTEXT : propagation.extract(ROOT_CONTEXT, messages[0].attributes);
    return this.#inSpan("process", destination, { kind: SpanKind.CONSUMER, links, attributes }, parent, () => action());
  }

  #linksTo(attributes) {
    const { ROOT_CONTEXT, propagation, trace } = this.#api;
    const context = attributes && trace.getSpanContext(propagation.extract(ROOT_CONTEXT, attributes));
    return context ? [{ context }] : [];
  }

  async #inSpan(operation, destination, options, parent, action) {
    const { context, trace, SpanStatusCode } = this.#api;
    const attributes = {
      "messaging.system": "holdfast",
      "messaging.operation.name": operation,
      "messaging.operation.type": operation,
      "messaging.destination.name": destination,
      ...options.attributes,
    };
    const span = this.#tracer.startSpan(`${operation} ${destination}`, { ...options, attributes }, parent);
    const spanContext = trace.setSpan(parent, span);
    try {
      return await context.with(spanContext, () => action(span, spanContext));
    } catch (error) {
      span.setAttribute("error.type", error instanceof HoldfastError ? String(error.code) : typeOf(error));
      span.setStatus({ code: SpanStatusCode.ERROR, message: describe(error) });
      throw error;
    } finally {
      span.end();
    }
  }
}

module.exports = { loadTelemetry };
