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
	deadAfterBeats = 3
	firstPause     = 100 * time.Millisecond
	longestPause   = 3 * time.Second
	stableAfter    = 5 * time.Second
)

// A frame is a reply, or without a Status a message or a notice.
type frame struct {
	Message
	Status, Reason, SessionID, Body string
	Code, Type                      int
}

// A link makes one connection after the other, for a single goroutine.
type link struct {
	*connection
	queue    *Queue
	patience time.Duration // with an outage
	deadline time.Time     // of this outage
	attempt  int
	pause    time.Duration
	random   *rand.Rand
}

func (q *Queue) newLink(patience time.Duration) *link {
	r := rand.New(rand.NewSource(time.Now().UnixNano()))
	return &link{queue: q, patience: patience, deadline: time.Now().Add(patience), attempt: r.Intn(1 << 16), random: r}
}

// connect tries until it is logged in or refused. Without a login it only opens a connection.
func (l *link) connect(ctx context.Context, login any) (*frame, *Error) {
	if l.connection != nil && l.isLoggedIn {
		l.deadline = time.Now().Add(l.patience)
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
	return nil, &Error{CodeTimeout, "no connection in time: " + l.err.Reason, ctx.Err()}
}

// isBusy: the server itself has failed, or the queue has as many clients as it allows.
func isBusy(code int) bool { return code/100 == 5 || code == 620 }

// backOff is false if ctx ends first.
func (l *link) backOff(ctx context.Context) bool {
	if ctx.Err() == nil {
		l.queue.options.Listener(Event{"disconnected", l.url, l.err})
	}
	if l.pause *= 2; l.pause == 0 || l.wasAnswered || time.Since(l.began) > stableAfter {
		l.pause = firstPause
	} else if l.pause > longestPause {
		l.pause = longestPause
	}
	return !receive(ctx, time.After(l.pause/2+time.Duration(l.random.Int63n(int64(l.pause/2))))).IsZero()
}

func (q *Queue) open(ctx context.Context, url string, turn int) (*websocket.Conn, *Error) {
	ctx, cancel := context.WithTimeout(ctx, deadAfterBeats*q.options.Heartbeat)
	defer cancel()
	// One name may stand for all nodes: each turn begins with another of its addresses.
	dial := func(_ context.Context, network, address string) (conn net.Conn, err error) {
		host, port, _ := net.SplitHostPort(address)
		dialer := tls.Dialer{Config: &tls.Config{RootCAs: q.roots, ServerName: host}}
		found, err := net.DefaultResolver.LookupHost(ctx, host)
		sort.Strings(found)
		for i := 0; i < len(found) && conn == nil && !isBadCertificate(err); i++ {
			conn, err = dialer.DialContext(ctx, network, net.JoinHostPort(found[(turn+i)%len(found)], port))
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
		return nil, errorf(CodeNoSuchQueue, "%s: there is no such queue", url)
	case isBadCertificate(err):
		return nil, errorf(CodeCertificate, "%w; see the option CA", err)
	}
	return nil, errorf(CodeConnection, "%w", err)
}

func isBadCertificate(err error) bool { return err != nil && strings.Contains(err.Error(), "x509:") }

// A connection is one WebSocket. When it has ended, frames is closed and err says why.
type connection struct {
	url                     string
	began                   time.Time
	ws                      *websocket.Conn
	frames                  chan *frame
	err                     *Error
	silentBeats             atomic.Int32
	isLoggedIn, wasAnswered bool
}

// logIn returns the reply, or nil if the connection has ended.
func (c *connection) logIn(ctx context.Context, login any, heartbeat time.Duration) (reply *frame) {
	c.frames = make(chan *frame, 4096) // more than the server leaves unanswered: a blocked send stops no reading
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

// send leaves a failure to the reader, which also learns the reason.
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
		case c.silentBeats.Swap(0) > deadAfterBeats:
			c.err = errorf(CodeConnection, "%s: no sign of life", c.url)
		case websocket.CloseStatus(err) == websocket.StatusMessageTooBig:
			c.err = errorf(CodeTooLarge, "the message is longer than the queue's max-ws-msg-len")
		case err != nil:
			c.err = &Error{CodeConnection, c.url + ": the connection has ended", err}
		default:
			c.frames <- &f
		}
	}
}

func (c *connection) watch(ctx context.Context, heartbeat time.Duration) {
	for !receive(ctx, time.After(heartbeat)).IsZero() {
		if beats := c.silentBeats.Add(1); beats > deadAfterBeats {
			c.ws.CloseNow()
		} else if beats > 1 {
			go func() {
				if c.ws.Ping(ctx) == nil {
					c.silentBeats.Store(0)
				}
			}()
		}
	}
}

// receive waits for the channel, and gives the zero value if ctx ends first.
func receive[T any](ctx context.Context, channel <-chan T) (value T) {
	select {
	case value = <-channel:
	case <-ctx.Done():
	}
	return value
}

// toJSON is json.Marshal without the escapes for HTML, which would make a message up to six times as long.
func toJSON(request any) []byte {
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(request) // strings and whole numbers cannot fail
	return text.Bytes()
}

// put waits for room in the channel, and is false if ctx ends first.
func put[T any](ctx context.Context, channel chan<- T, value T) bool {
	select {
	case channel <- value:
		return true
	case <-ctx.Done():
		return false
	}
}
