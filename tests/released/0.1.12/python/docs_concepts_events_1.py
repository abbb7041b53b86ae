import asyncio
import dtt

async def main():
    ticket = dtt.Ticket.create()
    async with dtt.Node() as ada, dtt.Node() as bob:
        async with ada.join(ticket) as hers, bob.join(ticket) as his:
            await hers.joined()                             # waits for the first neighbor
            await hers.broadcast(b"hello")
            async for event in his:
                match event:
                    case dtt.Received(content=content, number=number):
                        print(number, content.decode())     # prints: 0 hello
                        break
                    case dtt.Missed() | dtt.Lagged():
                        print("messages may be missing")

asyncio.run(main())
