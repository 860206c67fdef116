package holdfast

// This file encodes and decodes the binary messages that holdfast-protocol(7) describes under BATCHES.

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"math"
	"strings"
	"time"
	"unicode/utf8"
)

// The kinds of batches.
const (
	kindPublishes = 1 + iota
	kindConfirms
	kindDeliveries
	kindAcks
	kindAckResults
)

// The flags of an entry in a publish batch. The fields follow in this order.
const (
	flagBinary = 1 << iota
	flagSequence
	flagDurability
	flagPriority
	flagDelay
	flagTTL
	flagKey
	flagDedupID
	flagKind
	flagSubject
	flagAttributes
	flagDeliverAt
	flagJobID
	flagReplace
)

const (
	maxBatchEntries = 1024
	// The server confirms a batch as a whole. With batches below its limit of 256 KiB, it can process one batch while
	// the application fills the next.
	maxBatchBytes    = 64 << 10
	maxEntryBytes    = 6 << 20 // The server closes the connection at a slightly longer message.
	maxLabelBytes    = 1024    // This exceeds the server's limit for every label.
	entryHeaderBytes = 6       // the flags and the size of the body
	confirmDuplicate = 1       // the code of a confirm for which nothing was stored
	idBytes          = 16
)

// confirmStarted is the code of a replacement whose job was in flight.
const confirmStarted = 6

// jobResults is indexed by the code of a successful confirm.
var jobResults = [...]JobResult{2: JobCreated, JobKept, JobReplaced, JobInFlight, confirmStarted: JobReplaced}

var le = binary.LittleEndian

// fit returns value if it is from 0 to limit. Otherwise it returns limit, which the server rejects with the failure
// code of the field.
func fit(value, limit int64) int64 {
	if value < 0 {
		return limit
	}
	return min(value, limit)
}

// An entryWriter appends the optional fields of a publish to its entry.
type entryWriter struct {
	entry []byte
	flags uint16
}

func (w *entryWriter) putByte(flag uint16, value int) {
	w.flags, w.entry = w.flags|flag, append(w.entry, byte(fit(int64(value), math.MaxUint8)))
}

func (w *entryWriter) putSeconds(flag uint16, duration time.Duration) {
	w.flags, w.entry = w.flags|flag, le.AppendUint32(w.entry, uint32(fit(wholeSeconds(duration), math.MaxUint32)))
}

// putLabel omits an empty label. It truncates a very long one, which the server still rejects with the field's code.
func (w *entryWriter) putLabel(flag uint16, text string) {
	if text = text[:min(len(text), maxLabelBytes)]; text != "" {
		w.flags, w.entry = w.flags|flag, append(le.AppendUint16(w.entry, uint16(len(text))), text...)
	}
}

// encodeEntry returns the entry of a publish batch. The entry of a durable message needs a call of setSequence.
func encodeEntry(body []byte, options *PublishOptions) ([]byte, error) {
	if err := checkSize(body, options); err != nil {
		return nil, err
	}
	var fields [128]byte
	w := entryWriter{entry: fields[:0]}
	if isBinary(body, options) {
		w.flags |= flagBinary
	}
	if options.Durability != InMemory {
		w.flags, w.entry = w.flags|flagSequence, le.AppendUint64(w.entry, 0)
	}
	if options.Durability != 0 {
		w.putByte(flagDurability, int(max(options.Durability, 0)))
	}
	if options.Priority != 0 {
		w.putByte(flagPriority, options.Priority)
	}
	if options.Delay != 0 {
		w.putSeconds(flagDelay, max(options.Delay, 0))
	}
	if wholeSeconds(options.TTL) != 0 {
		w.putSeconds(flagTTL, options.TTL)
	}
	w.putLabel(flagKey, options.Key)
	w.putLabel(flagDedupID, options.DedupID)
	w.putLabel(flagKind, options.Kind)
	w.putLabel(flagSubject, options.Subject)
	if len(options.Attributes) > 0 {
		text := encode(options.Attributes)
		w.flags, w.entry = w.flags|flagAttributes, append(le.AppendUint32(w.entry, uint32(len(text))), text...)
	}
	if !options.DeliverAt.IsZero() {
		w.flags, w.entry = w.flags|flagDeliverAt, le.AppendUint64(w.entry, uint64(max(options.DeliverAt.UnixMilli(), 0)))
	}
	w.putLabel(flagJobID, options.JobID)
	if options.Replace {
		w.flags |= flagReplace
	}
	size := entryHeaderBytes + len(w.entry) + len(body)
	if size > maxEntryBytes {
		return nil, errorf(CodeTooLarge, "the message and its encoded attributes have %d bytes", size)
	}
	entry := le.AppendUint32(le.AppendUint16(make([]byte, 0, size), w.flags), uint32(len(body)))
	return append(append(entry, w.entry...), body...), nil
}

func setSequence(entry []byte, seq uint64) { le.PutUint64(entry[entryHeaderBytes:], seq) }

// newBatch returns the header of a batch, with capacity for size more bytes.
func newBatch(kind byte, count, size int) []byte {
	return le.AppendUint16(append(make([]byte, 0, 3+size), kind), uint16(count))
}

// encodePublishes returns a batch of messages whose entries have size bytes in total. No publish up to repliedSeq will
// be sent again.
func encodePublishes(messages []*publish, size int, repliedSeq uint64) []byte {
	batch := le.AppendUint64(newBatch(kindPublishes, len(messages), 8+size), repliedSeq)
	for _, message := range messages {
		batch = append(batch, message.entry...)
	}
	return batch
}

func encodeAcks(deliveries []*delivery) []byte {
	batch := newBatch(kindAcks, len(deliveries), len(deliveries)*idBytes)
	for _, d := range deliveries {
		id, _ := hex.DecodeString(strings.ReplaceAll(d.frame.ID, "-", "")) // batchReader.id has formatted the id.
		batch = append(batch, id...)
	}
	return batch
}

// A batchReader reads the fields of a batch in order. After a read past the end, err is set and the fields are zero.
type batchReader struct {
	rest []byte
	err  error
}

func (r *batchReader) bytes(size uint64) []byte {
	if size > uint64(len(r.rest)) {
		r.rest, r.err = nil, errors.New("the batch is truncated")
		return nil
	}
	field := r.rest[:size]
	r.rest = r.rest[size:]
	return field
}

func (r *batchReader) number(size uint64) uint64 {
	var padded [8]byte
	copy(padded[:], r.bytes(size))
	return le.Uint64(padded[:])
}

func (r *batchReader) id() string {
	text := make([]byte, 0, 37)
	for _, size := range [...]uint64{4, 2, 2, 2, 6} {
		digits := hex.Encode(text[len(text):cap(text)], r.bytes(size))
		text = append(text[:len(text)+digits], '-')
	}
	return string(text[:len(text)-1])
}

func (r *batchReader) delivery() *frame {
	f := &frame{ID: r.id(), receivedMs: int64(r.number(8)), Deliveries: int(r.number(4)), isDelivery: true}
	bodyType, keySize, otherSize, bodySize := r.number(1), r.number(1), r.number(4), r.number(4)
	f.key = string(r.bytes(keySize))
	if other := r.bytes(otherSize); len(other) > 0 {
		r.err = json.Unmarshal(other, f)
	}
	f.body = bytes.Clone(r.bytes(bodySize)) // The connection reuses the memory of the batch.
	f.isBinary = bodyType != typeText || !utf8.Valid(f.body)
	return f
}

// An outcome is the reply to one entry of a batch.
type outcome struct {
	id          string // the message id of a confirmed publish
	isDuplicate bool
	job         JobResult
	started     bool
	err         *Error
}

func (r *batchReader) confirm() outcome {
	code := r.number(2)
	if code >= uint64(len(jobResults)) {
		return outcome{err: &Error{Code: int(code), Reason: string(r.bytes(r.number(2)))}}
	}
	return outcome{id: r.id(), isDuplicate: code == confirmDuplicate, job: jobResults[code], started: code == confirmStarted}
}

func (r *batchReader) ackResult() outcome {
	if code := r.number(2); code != 0 {
		return outcome{err: &Error{Code: int(code), Reason: "the server rejected an ack"}}
	}
	return outcome{}
}

// decodeBatch returns one frame for each entry of a delivery batch, or one reply with the outcomes of another batch.
func decodeBatch(batch []byte) ([]*frame, error) {
	r := batchReader{rest: batch}
	kind, count := r.number(1), r.number(2)
	var frames []*frame
	switch kind {
	case kindDeliveries:
		for ; count > 0 && r.err == nil; count-- {
			frames = append(frames, r.delivery())
		}
	case kindConfirms, kindAckResults:
		outcomes := make([]outcome, count)
		for i := range outcomes {
			if kind == kindConfirms {
				outcomes[i] = r.confirm()
			} else {
				outcomes[i] = r.ackResult()
			}
		}
		frames = append(frames, &frame{Status: "Success.", outcomes: outcomes})
	default:
		return nil, errors.New("the batch has an unknown kind")
	}
	return frames, r.err
}
