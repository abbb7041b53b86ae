import asyncio
import dtt

async def main():
    ticket = dtt.Ticket.create()
    config = dtt.TopicConfig(delivery=dtt.DeliveryConfig(max_payload=4 << 20))      # 4 MiB, on both members
    async with dtt.Node() as author, dtt.Node() as reader:
        async with author.join(ticket, config=config) as sending, reader.join(ticket, config=config) as receiving:
            await sending.joined()
            await sending.broadcast(bytes(2_000_000))
            async for event in receiving:
                if isinstance(event, dtt.Received):
                    print(len(event.content), "bytes")                              # prints: 2000000 bytes
                    break

asyncio.run(main())
