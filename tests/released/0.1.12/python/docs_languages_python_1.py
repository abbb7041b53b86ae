import asyncio
import os
import dtt

async def main():
    async with dtt.Node() as node, node.join("my-topic", secret=os.environ["SECRET"]) as topic:
        await topic.joined()                          # waits for the first neighbor
        await topic.broadcast(f"hello from {node.id.short()}".encode())
        async for event in topic:
            match event:
                case dtt.Received(content=content, author=author):
                    print(author, content.decode())
                    break
                case dtt.NeighborUp(peer=peer):
                    print("met", peer.short())
                case dtt.Missed(author=author, count=n):
                    print(n, "messages of", author, "were lost")
                case dtt.Lagged():
                    print("messages may be missing")

try:
    asyncio.run(main())
except KeyboardInterrupt:                             # Ctrl-C has closed the topic and the node
    pass
