// Upper is a Jetway service that answers a string with that string in capitals.
// It uses no Jetway library: docs/write-a-client.md explains the protocol.
package main

import (
	"bytes"
	"encoding/binary"
	"io"
	"log"
	"net"
	"os"
	"strings"

	"github.com/vmihailenco/msgpack/v5"
)

const kindHello, kindEnvelope, kindPing, kindPong, kindGoodbye = 1, 2, 5, 6, 11
const maxRequest = 1 << 20 // bounds the decoder's recursion, and the size of an answer

// The ids stay raw, so that an answer returns any type of id, and omitempty keeps an id of 0.
type envelope struct {
	Source      string             `msgpack:"source,omitempty"`
	Destination string             `msgpack:"destination"`
	ReplyTo     string             `msgpack:"replyTo,omitempty"`
	ID          msgpack.RawMessage `msgpack:"id,omitempty"`
	InReplyTo   msgpack.RawMessage `msgpack:"inReplyTo,omitempty"`
	Error       map[string]any     `msgpack:"error,omitempty"`
	Data        msgpack.RawMessage `msgpack:"data,omitempty"`
}

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: upper ROUTER_SOCKET")
	}
	router := must(net.Dial("unix", os.Args[1]))
	hello := map[string]any{"protocol": []int{1}, "role": "service", "services": []string{"upper"}}
	writeFrame(router, kindHello, must(msgpack.Marshal(hello)))
	for {
		switch kind, body := readFrame(router); kind { // skips all other kinds
		case kindEnvelope:
			handle(router, body)
		case kindPing:
			writeFrame(router, kindPong, body)
		case kindGoodbye:
			reason := must(msgpack.NewDecoder(bytes.NewReader(body)).DecodeMap())
			log.Fatalf("the router has closed the connection: %v: %v", reason["code"], reason["message"])
		}
	}
}

func handle(router io.Writer, body []byte) {
	var request envelope // after an error in `data`, it still has the keys before it
	err := msgpack.NewDecoder(io.LimitReader(bytes.NewReader(body), maxRequest)).Decode(&request)
	if request.Error != nil {
		log.Printf("error from %s: %q", request.Source, request.Error["code"])
		return
	}
	answer := envelope{Destination: request.ReplyTo, InReplyTo: request.ID}
	if answer.Destination == "" {
		answer.Destination = request.Source
	}
	var text string
	if err != nil || msgpack.Unmarshal(request.Data, &text) != nil {
		answer.Error = map[string]any{"code": "bad-data", "message": "upper takes a string below 1 MiB"}
	} else {
		log.Printf("%s sent %.40q", request.Source, text)
		answer.Data = must(msgpack.Marshal(strings.ToUpper(text)))
	}
	if request.ID != nil && request.InReplyTo == nil { // neither a one-way message nor an answer
		writeFrame(router, kindEnvelope, must(msgpack.Marshal(answer)))
	}
}

func readFrame(router io.Reader) (kind byte, body []byte) {
	header := make([]byte, 8)
	must(io.ReadFull(router, header))
	body = make([]byte, binary.BigEndian.Uint32(header)-4)
	must(io.ReadFull(router, body))
	return header[4], body
}

func writeFrame(router io.Writer, kind byte, body []byte) {
	header := []byte{0, 0, 0, 0, kind, 0, 0, 0}
	binary.BigEndian.PutUint32(header, uint32(4+len(body)))
	must(router.Write(append(header, body...)))
}

// must ends the program on an error. A supervisor, such as systemd, starts it again.
func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal("can't talk to the router: ", err)
	}
	return value
}
