import asyncio, os, dtt


async def main():
    async with dtt.Node() as node, node.join("my-topic", secret=os.environ["SECRET"]) as topic:
        await topic.joined()  # waits for the first neighbor
        await topic.broadcast(f"hello from {node.id.short()}".encode())
        async for event in topic:
            if isinstance(event, dtt.Received):
                print(event.content.decode())


try:
    asyncio.run(main())
except KeyboardInterrupt:  # Ctrl-C has closed the topic and the node
    pass
