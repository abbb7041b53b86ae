// Two nodes meet and talk: how a Go program links libdtt.
package main

// #cgo pkg-config: @PACKAGE@
// #include <dtt.h>
import "C"

import "fmt"

func check(status C.dtt_status_t, err *C.dtt_error_t) {
	if status != C.DTT_OK {
		panic(C.GoString(C.dtt_error_message(err)))
	}
}

func main() {
	var err *C.dtt_error_t
	var testnet *C.dtt_testnet_t
	var config *C.dtt_config_t
	check(C.dtt_testnet_new(4, &testnet, &err), err)
	check(C.dtt_testnet_config(testnet, &config, &err), err)
	text := []byte("go")
	name := (*C.uint8_t)(&text[0])
	var nodes [2]*C.dtt_node_t
	var topics [2]*C.dtt_topic_t
	for i := range nodes {
		check(C.dtt_node_spawn(config, &nodes[i], &err), err)
		check(C.dtt_node_join(nodes[i], name, 2, name, 2, nil, &topics[i], &err), err)
	}
	check(C.dtt_topic_wait_joined(topics[0], 400000, &err), err)
	check(C.dtt_topic_broadcast(topics[0], name, 2, &err), err)
	for i := range nodes {
		C.dtt_node_close(nodes[i], nil)
		C.dtt_topic_free(topics[i])
		C.dtt_node_free(nodes[i])
	}
	C.dtt_config_free(config)
	C.dtt_testnet_free(testnet)
	fmt.Println("two nodes have met")
}
