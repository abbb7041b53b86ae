import asyncio, os, dtt

async def main():
    private_dht = os.environ.get("DTT_BOOTSTRAP")
    config = dtt.Testnet.node_config_for(private_dht) if private_dht else None
    async with dtt.Node(config) as node, node.join("my-topic", secret=os.environ["SECRET"]) as topic:
        await topic.joined(timeout=120)             # or fails, and says why nobody was found
        await topic.broadcast(f"hello from {node.id.short()}")
        async for event in topic:
            if isinstance(event, dtt.Received):
                print(event.content.decode())
                break

try:
    asyncio.run(main())
except KeyboardInterrupt:                           # Ctrl-C has closed the topic and the node
    pass
