import dtt

alone = dtt.DhtConfig(bootstrap=(), server_mode=True, bind_address="127.0.0.1")    # a DHT that has no other node
config = dtt.NodeConfig(
    lan=True, state_dir="state", topics=dtt.TopicConfig(dht=alone),
    relays="disabled", address_lookups="disabled", port_mapping=False,
)
