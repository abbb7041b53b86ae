import asyncio
import dtt

async def main():
    ticket = dtt.Ticket.create()                    # it contains no address
    async with dtt.Node() as ada, dtt.Node() as bob:
        async with ada.join(ticket) as hers, bob.join(ticket):
            await hers.joined(timeout=60)           # if it times out, the error says why
            print(hers.state)                       # prints: joined
            print(ada.path(bob.id))                 # direct or relayed, and the round-trip time

asyncio.run(main())
