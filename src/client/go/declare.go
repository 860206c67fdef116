package holdfast

import (
	"context"
	"encoding/json"
	"strings"
)

// Settings maps the names of settings in holdfastctl(8) to integers or strings, for example
// Settings{"max-deliveries": 5, "key-mode": "ordered"}. It may be nil.
type Settings map[string]any

// SubscriptionOptions describes a subscription. Only Topic is required.
type SubscriptionOptions struct {
	Topic    string   // the name of the topic
	Kinds    []string // selects messages of these kinds
	Prefix   string   // selects messages whose subject starts with this path
	From     string   // starts a new subscription with the archived messages since this time, such as "2h ago"
	Settings Settings // the settings of the queue, which must be nil for Bind

	Policy      string // an SNS filter policy as JSON text, which cannot be combined with Kinds or Prefix
	PolicyScope string // the part of a message that Policy tests: "attributes" (default) or "body"
	Form        string // the delivery form: "native" (default), "raw" or "sns"
}

func (o SubscriptionOptions) command(cmd, name string) command {
	return command{
		Cmd: cmd, Name: name, Settings: o.Settings, Topic: o.Topic, Kinds: strings.Join(o.Kinds, ","), Prefix: o.Prefix,
		From: o.From, Policy: o.Policy, PolicyScope: o.PolicyScope, Form: o.Form,
	}
}

// A command is a request on the control connection.
type command struct {
	Cmd      string   `json:"cmd"`
	Name     string   `json:"name"`
	Settings Settings `json:"settings,omitempty"`
	Topic    string   `json:"topic,omitempty"`
	Kinds    string   `json:"kinds,omitempty"`
	Prefix   string   `json:"prefix,omitempty"`
	From     string   `json:"from,omitempty"`

	Policy      string `json:"policy,omitempty"`
	PolicyScope string `json:"policy-scope,omitempty"`
	Form        string `json:"form,omitempty"`
}

// DeclareQueue creates the queue if it does not exist, which requires the admin permission. An existing queue is never
// changed. If its settings differ from the requested ones, the library logs a warning.
func (c *Client) DeclareQueue(ctx context.Context, name string, settings Settings) (*Queue, error) {
	if err := c.declare(ctx, command{Cmd: "queue declare", Name: name, Settings: settings}); err != nil {
		return nil, err
	}
	return c.Queue(name), nil
}

// DeclareTopic creates the topic if it does not exist, in the same way as [Client.DeclareQueue].
func (c *Client) DeclareTopic(ctx context.Context, name string, settings Settings) (*Topic, error) {
	if err := c.declare(ctx, command{Cmd: "topic declare", Name: name, Settings: settings}); err != nil {
		return nil, err
	}
	return c.Topic(name), nil
}

// DeclareSubscription creates a queue with a dead-letter queue and subscribes it to a topic, unless the queue exists.
// Otherwise it behaves like [Client.DeclareQueue].
func (c *Client) DeclareSubscription(ctx context.Context, name string, options SubscriptionOptions) (*Queue, error) {
	if err := c.declare(ctx, options.command("subscription declare", name)); err != nil {
		return nil, err
	}
	return c.Queue(name), nil
}

// Bind subscribes an existing queue to a topic, unless it is already subscribed. A queue can be bound to many topics.
// An existing subscription is never changed. If its filter or form differs, the library logs a warning.
func (c *Client) Bind(ctx context.Context, queue string, options SubscriptionOptions) error {
	return c.declare(ctx, options.command("subscription bind", queue))
}

// Promote makes the delayed or retrying message with this id ready now, which requires the manage permission. It does
// nothing if the message is already ready or in flight.
func (c *Client) Promote(ctx context.Context, queue, id string) error {
	if c.closed.Err() != nil {
		return ErrClosed
	}
	reply, err := c.config.runCommand(ctx, encode(fields{"cmd": "msg promote", "queue": queue, "id": id}))
	if err == nil && reply.Code != 0 {
		return errorf(reply.Code, "msg promote %s: %s", id, reply.Reason)
	}
	return err
}

func (c *Client) declare(ctx context.Context, request command) error {
	if c.closed.Err() != nil {
		return ErrClosed
	}
	text, err := marshal(request)
	if err != nil {
		return errorf(CodeInvalid, "%s %s: invalid settings: %w", request.Cmd, request.Name, err)
	}
	reply, err := c.config.runCommand(ctx, text)
	if err != nil {
		return err
	} else if reply.Code != 0 {
		return errorf(reply.Code, "%s %s: %s", request.Cmd, request.Name, reply.Reason)
	}
	var result struct{ Differences map[string]json.RawMessage }
	if json.Unmarshal(reply.Result, &result) == nil && len(result.Differences) > 0 {
		c.config.log().Warn("holdfast: the declared object already exists with other settings and was not changed",
			"name", request.Name, "actual", string(encode(result.Differences)))
	}
	return nil
}
