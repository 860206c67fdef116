package holdfast

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"math/rand"
	"net"
	"net/http"
	"sort"
	"strings"
	"sync/atomic"
	"time"

	"github.com/coder/websocket"
	"github.com/coder/websocket/wsjson"
)

const (
	maxIdleIntervals = 3
	minBackoff       = 100 * time.Millisecond
	maxBackoff       = 3 * time.Second
	stableAfter      = 5 * time.Second
)

// A frame is a reply if it has a Status. Otherwise it is a delivery or another push from the server.
type frame struct {
	Message
	Status, Reason, SessionID, ProducerID, Body string
	Code, Type                                  int
}

// A reconnector opens a new connection whenever the previous one ends. Only one goroutine may use it.
type reconnector struct {
	*connection
	queue    *Queue
	timeout  time.Duration // the maximum duration of an outage
	deadline time.Time     // the time at which the current outage becomes an error
	attempt  int
	delay    time.Duration
	random   *rand.Rand
}

func (q *Queue) newReconnector(timeout time.Duration) *reconnector {
	r := rand.New(rand.NewSource(time.Now().UnixNano()))
	return &reconnector{queue: q, timeout: timeout, deadline: time.Now().Add(timeout), attempt: r.Intn(1 << 16), random: r}
}

// connect retries until the login succeeds, a permanent error occurs or the deadline passes. If login is nil, it only
// opens a connection.
func (l *reconnector) connect(ctx context.Context, login any) (*frame, *Error) {
	if l.connection != nil && l.isLoggedIn {
		l.deadline = time.Now().Add(l.timeout)
	}
	ctx, cancel := context.WithDeadline(ctx, l.deadline)
	defer cancel()
	for l.connection == nil || l.backOff(ctx) {
		l.attempt++
		rounds, index := l.attempt/len(l.queue.urls), l.attempt%len(l.queue.urls)
		l.connection = &connection{url: l.queue.urls[index], began: time.Now()}
		l.ws, l.err = l.queue.open(ctx, l.url, rounds+index)
		if login == nil && (l.err == nil || l.err.Code == CodeCertificate) {
			return nil, l.err
		} else if l.err == nil {
			if reply := l.logIn(ctx, login, l.queue.options.Heartbeat); reply != nil {
				l.queue.options.Listener(Event{"connected", l.url, nil})
				return reply, nil
			}
		}
		if code := l.err.Code; !isBusy(code) && code != CodeCertificate && code != CodeConnection {
			return nil, l.err
		}
	}
	return nil, &Error{CodeTimeout, "timed out while connecting: " + l.err.Reason, ctx.Err()}
}

// isBusy reports whether code means a server error or that the queue has reached its client limit.
func isBusy(code int) bool { return code/100 == 5 || code == 620 }

// backOff waits before the next attempt, with exponential backoff and jitter. It returns false if ctx ends first.
func (l *reconnector) backOff(ctx context.Context) bool {
	if ctx.Err() == nil {
		l.queue.options.Listener(Event{"disconnected", l.url, l.err})
	}
	if l.delay *= 2; l.delay == 0 || l.hasReply || time.Since(l.began) > stableAfter {
		l.delay = minBackoff
	} else if l.delay > maxBackoff {
		l.delay = maxBackoff
	}
	return !receive(ctx, time.After(l.delay/2+time.Duration(l.random.Int63n(int64(l.delay/2))))).IsZero()
}

func (q *Queue) open(ctx context.Context, url string, rotation int) (*websocket.Conn, *Error) {
	ctx, cancel := context.WithTimeout(ctx, maxIdleIntervals*q.options.Heartbeat)
	defer cancel()
	// One host name may cover all nodes, so the value of rotation selects the address to try first.
	dial := func(_ context.Context, network, address string) (conn net.Conn, err error) {
		host, port, _ := net.SplitHostPort(address)
		dialer := tls.Dialer{Config: &tls.Config{RootCAs: q.roots, ServerName: host}}
		found, err := net.DefaultResolver.LookupHost(ctx, host)
		sort.Strings(found)
		for i := 0; i < len(found) && conn == nil && !isBadCertificate(err); i++ {
			conn, err = dialer.DialContext(ctx, network, net.JoinHostPort(found[(rotation+i)%len(found)], port))
		}
		return conn, err
	}
	client := &http.Client{Transport: &http.Transport{DialTLSContext: dial}}
	defer client.CloseIdleConnections()
	ws, response, err := websocket.Dial(ctx, url, &websocket.DialOptions{HTTPClient: client})
	switch {
	case err == nil:
		return ws, nil
	case response != nil && response.StatusCode == http.StatusBadRequest:
		return nil, errorf(CodeNoSuchQueue, "%s: the queue does not exist", url)
	case isBadCertificate(err):
		return nil, errorf(CodeCertificate, "%w (check the CA option)", err)
	}
	return nil, errorf(CodeConnection, "%w", err)
}

func isBadCertificate(err error) bool { return err != nil && strings.Contains(err.Error(), "x509:") }

// A connection is one WebSocket. When it ends, frames is closed and err holds the reason.
type connection struct {
	url                  string
	began                time.Time
	ws                   *websocket.Conn
	frames               chan *frame
	err                  *Error
	idleIntervals        atomic.Int32
	isLoggedIn, hasReply bool
}

// logIn sends the login request and returns the reply. It returns nil if the login failed or the connection ended.
func (c *connection) logIn(ctx context.Context, login any, heartbeat time.Duration) (reply *frame) {
	// The buffer exceeds the server's limit on pending requests, so a blocked send never stops the reader.
	c.frames = make(chan *frame, 4096)
	go c.read(heartbeat)
	c.send(ctx, toJSON(login))
	reply = receive(ctx, c.frames)
	if c.isLoggedIn = reply != nil && reply.Code == 0; c.isLoggedIn {
		return reply
	}
	if c.end(); reply != nil {
		c.err = errorf(reply.Code, "%s", reply.Reason)
	}
	return nil
}

// send writes a frame. It ignores errors because the reader detects the failure and its reason.
func (c *connection) send(ctx context.Context, text []byte) {
	_ = c.ws.Write(ctx, websocket.MessageText, text)
}

func (c *connection) end() {
	c.ws.CloseNow()
	for range c.frames {
	}
}

func (c *connection) read(heartbeat time.Duration) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	defer close(c.frames)
	go c.watch(ctx, heartbeat)
	c.ws.SetReadLimit(-1)
	for c.err == nil {
		var f frame
		switch err := wsjson.Read(context.Background(), c.ws, &f); {
		case c.idleIntervals.Swap(0) > maxIdleIntervals:
			c.err = errorf(CodeConnection, "%s: heartbeat timeout", c.url)
		case websocket.CloseStatus(err) == websocket.StatusMessageTooBig:
			c.err = errorf(CodeTooLarge, "the message is longer than the queue's max-ws-msg-len")
		case err != nil:
			c.err = &Error{CodeConnection, c.url + ": the connection was closed", err}
		default:
			c.frames <- &f
		}
	}
}

func (c *connection) watch(ctx context.Context, heartbeat time.Duration) {
	for !receive(ctx, time.After(heartbeat)).IsZero() {
		if intervals := c.idleIntervals.Add(1); intervals > maxIdleIntervals {
			c.ws.CloseNow()
		} else if intervals > 1 {
			go func() {
				if c.ws.Ping(ctx) == nil {
					c.idleIntervals.Store(0)
				}
			}()
		}
	}
}

// receive returns the next value from the channel, or the zero value if ctx ends first.
func receive[T any](ctx context.Context, channel <-chan T) (value T) {
	select {
	case value = <-channel:
	case <-ctx.Done():
	}
	return value
}

// toJSON is like json.Marshal without HTML escaping, which could make a message up to six times as long.
func toJSON(request any) []byte {
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(request) // encoding strings and integers cannot fail
	return text.Bytes()
}

// put sends the value on the channel. It returns false if ctx ends first.
func put[T any](ctx context.Context, channel chan<- T, value T) bool {
	select {
	case channel <- value:
		return true
	case <-ctx.Done():
		return false
	}
}
