// Tests drain, delays, outcomes and flow control with go-amqp. It authenticates over TLS and uses the smallest frames.
package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"time"

	"github.com/Azure/go-amqp"
)

var ctx, _ = context.WithTimeout(context.Background(), 2*time.Minute)

func expect(wanted, got any) {
	if wanted != got {
		panic(fmt.Sprintf("wanted %v, got %v", wanted, got))
	}
}

func must[T any](value T, err error) T {
	expect(nil, err)
	return value
}

func drain(sender *amqp.Sender, receiver *amqp.Receiver) {
	for i := int64(0); i < 20; i++ {
		expect(nil, sender.Send(ctx, &amqp.Message{Value: i}, nil))
		expect(nil, receiver.IssueCredit(5))
		expect(i, must(receiver.Receive(ctx, nil)).Value)
		expect(nil, receiver.DrainCredit(ctx, nil))
		expect(true, receiver.Prefetched() == nil)
	}
}

func times(sender *amqp.Sender, receiver *amqp.Receiver) {
	for _, message := range []*amqp.Message{
		{Value: "later", Annotations: amqp.Annotations{"x-opt-delivery-time": time.Now().Add(time.Hour)}},
		{Value: "soon", Annotations: amqp.Annotations{"x-opt-delivery-delay": 300}},
	} {
		expect(nil, sender.Send(ctx, message, nil))
	}
	expired := &amqp.Message{Value: "expired", Annotations: amqp.Annotations{"x-opt-delivery-delay": 100}, Header: &amqp.MessageHeader{TTL: time.Millisecond, Priority: 4}}
	expect(true, sender.Send(ctx, expired, nil) != nil)
	expect("soon", must(receiver.Receive(ctx, nil)).Value)
}

// The three deliveries of this message need more frames than the session window allows.
func outcomes(sender *amqp.Sender, receiver *amqp.Receiver) {
	body := bytes.Repeat([]byte("0123456789"), 100000)
	next := func(count uint32) *amqp.Message {
		message := must(receiver.Receive(ctx, nil))
		expect(count, message.Header.DeliveryCount)
		expect(true, bytes.Equal(body, message.GetData()))
		return message
	}
	expect(nil, sender.Send(ctx, amqp.NewMessage(body), nil))
	expect(nil, receiver.ReleaseMessage(ctx, next(0)))
	expect(nil, receiver.ModifyMessage(ctx, next(1), &amqp.ModifyMessageOptions{DeliveryFailed: true}))
	expect(nil, receiver.RejectMessage(ctx, next(2), nil))
}

// Sends more messages than a sender's credit, and more than a link may have in flight.
func many(sender *amqp.Sender, receiver *amqp.Receiver) {
	for i := int64(0); i < 3000; i++ {
		must(sender.SendWithReceipt(ctx, &amqp.Message{Value: i}, nil))
	}
	for i := int64(0); i < 3000; i++ {
		message := must(receiver.Receive(ctx, nil))
		expect(i, message.Value)
		expect(nil, receiver.AcceptMessage(ctx, message))
	}
}

func main() {
	login := amqp.SASLTypePlain(os.Getenv("KEY"), os.Getenv("SECRET"))
	connection := must(amqp.Dial(ctx, os.Getenv("URL"), &amqp.ConnOptions{SASLType: login, MaxFrameSize: 513}))
	session := must(connection.NewSession(ctx, nil))
	links := func(queue string, options amqp.ReceiverOptions) (*amqp.Sender, *amqp.Receiver) {
		return must(session.NewSender(ctx, "queues/"+queue, nil)), must(session.NewReceiver(ctx, "queues/"+queue, &options))
	}
	drain(links("drain", amqp.ReceiverOptions{Credit: -1}))
	times(links("times", amqp.ReceiverOptions{}))
	outcomes(links("outcomes", amqp.ReceiverOptions{}))
	many(links("many", amqp.ReceiverOptions{Credit: 2000}))
	many(links("presettled", amqp.ReceiverOptions{Credit: 100, RequestedSenderSettleMode: amqp.SenderSettleModeSettled.Ptr()}))
	expect(nil, connection.Close())
}
