import asyncio
import dtt

async def main():
    ticket = dtt.Ticket.create()
    async with dtt.Node() as ada, dtt.Node() as bob:
        async with ada.join(ticket) as hers, bob.join(ticket, log="bob.log") as his:
            await hers.joined()
            sent = await hers.broadcast(b"door open")
            await hers.confirm(sent, stores=1)              # Bob's log has the message
            async for event in his:
                match event:
                    case dtt.Received(content=content):
                        print(content.decode())             # prints: door open
                        break
                    case dtt.Missed() | dtt.Lagged():
                        print("messages may be missing")

asyncio.run(main())
