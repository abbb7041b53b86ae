// A gossipsub member: signed messages over QUIC. It reads the same commands as those of ../members.py.
package main

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"io"
	"os"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p"
	pubsub "github.com/libp2p/go-libp2p-pubsub"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	quic "github.com/libp2p/go-libp2p/p2p/transport/quic"
)

// Gossipsub never makes a sender wait: it drops what exceeds its queues of 32. These hold a whole run.
const queue = 1 << 16

type command struct {
	Do          string
	Address     string
	Others      []string
	Size, Count int
	Gap         float64
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func message(kind byte, size int) []byte {
	data := make([]byte, size)
	data[0] = kind
	binary.LittleEndian.PutUint64(data[1:], uint64(time.Now().UnixNano()))
	return data
}

func main() {
	ctx, in, out := context.Background(), json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	var start command
	must(0, in.Decode(&start))
	listen := "/ip4/" + start.Address + "/udp/7000/quic-v1"
	host := must(libp2p.New(libp2p.Transport(quic.NewTransport), libp2p.ListenAddrStrings(listen), libp2p.DisableRelay()))
	host.SetStreamHandler("/request", func(stream network.Stream) {
		io.Copy(io.Discard, stream)
		stream.Close()
	})
	router := must(pubsub.NewGossipSub(ctx, host, pubsub.WithMaxMessageSize(2<<20),
		pubsub.WithPeerOutboundQueueSize(queue), pubsub.WithValidateQueueSize(queue)))
	topic := must(router.Join("speed"))
	subscription := must(topic.Subscribe(pubsub.WithBufferSize(queue)))
	for _, other := range start.Others {
		must(0, host.Connect(ctx, *must(peer.AddrInfoFromString(other))))
	}

	var lock sync.Mutex
	heard := [][2]int64{}
	go func() {
		for {
			switch got := must(subscription.Next(ctx)); {
			case got.GetFrom() == host.ID():
			default:
				lock.Lock()
				heard = append(heard, [2]int64{int64(binary.LittleEndian.Uint64(got.Data[1:])), time.Now().UnixNano()})
				lock.Unlock()
			}
		}
	}()

	out.Encode(listen + "/p2p/" + host.ID().String())
	for c := (command{}); in.Decode(&c) == nil; c = (command{}) {
		var answer any
		began := time.Now()
		switch c.Do {
		case "send":
			for i := range c.Count {
				time.Sleep(time.Until(began.Add(time.Duration(float64(i) * c.Gap * 1e9))))
				must(0, topic.Publish(ctx, message('D', c.Size)))
			}
		case "request":
			stream := must(host.NewStream(ctx, host.Network().Peers()[0], "/request"))
			must(stream.Write(make([]byte, c.Size)))
			stream.CloseWrite()
			must(io.ReadAll(stream))
			answer = time.Since(began).Seconds()
		case "count":
			lock.Lock()
			answer = len(heard)
			lock.Unlock()
		case "take":
			lock.Lock()
			answer, heard = heard, [][2]int64{}
			lock.Unlock()
		}
		out.Encode(answer)
	}
}
