// The relay of ../README.md, with go-amqp.
package main

import (
	"context"
	"errors"
	"log"
	"os"
	"strings"
	"time"

	"github.com/Azure/go-amqp"
)

func transform(job *amqp.Message) *amqp.Message {
	if text, isText := job.Value.(string); isText {
		return &amqp.Message{Value: strings.ToUpper(text)}
	}
	var reversed []byte
	for data := job.GetData(); len(data) > 0; data = data[:len(data)-1] {
		reversed = append(reversed, data[len(data)-1])
	}
	return amqp.NewMessage(reversed)
}

func relayUntilStop(ctx context.Context, inbox *amqp.Receiver, outbox *amqp.Sender) error {
	for {
		job, err := inbox.Receive(ctx, nil)
		if err != nil {
			return err
		}
		if job.Value == "stop" {
			return inbox.AcceptMessage(ctx, job)
		}
		if err = outbox.Send(ctx, transform(job), nil); err != nil {
			return err
		}
		if err = inbox.AcceptMessage(ctx, job); err != nil {
			return err
		}
	}
}

func run(ctx context.Context, url, inboxAddress, outboxAddress string) error {
	client, err := amqp.Dial(ctx, url, nil)
	if err != nil {
		return err
	}
	session, err := client.NewSession(ctx, nil)
	if err != nil {
		return err
	}
	inbox, err := session.NewReceiver(ctx, inboxAddress, &amqp.ReceiverOptions{Credit: 4})
	if err != nil {
		return err
	}
	outbox, err := session.NewSender(ctx, outboxAddress, nil)
	if err != nil {
		return err
	}
	if err = relayUntilStop(ctx, inbox, outbox); err != nil {
		return err
	}
	brief, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
	defer cancel()
	if _, err = inbox.Receive(brief, nil); !errors.Is(err, context.DeadlineExceeded) {
		return errors.New("the receive after stop did not time out")
	}
	if err = inbox.Close(ctx); err != nil {
		return err
	}
	return client.Close()
}

func main() {
	if err := run(context.Background(), os.Args[1], os.Args[2], os.Args[3]); err != nil {
		log.Fatal(err)
	}
}
