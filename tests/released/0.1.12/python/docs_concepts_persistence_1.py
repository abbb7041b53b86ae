import asyncio
import dtt

async def main():
    ticket = dtt.Ticket.create()
    async with dtt.Node(dir="ada") as ada, ada.join(ticket, log="messages") as hers:
        await hers.broadcast(b"door open")                  # nobody else is there yet
        async with dtt.Node(dir="bob") as bob, bob.join(ticket, log="messages", options="log.reader=printer") as his:
            async for event in his:                         # after a restart, this begins after the last commit
                if isinstance(event, dtt.Received):
                    print(event.content.decode())           # prints: door open
                    await his.commit(event.cursor)
                    break

asyncio.run(main())
