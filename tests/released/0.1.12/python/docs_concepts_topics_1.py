import asyncio
import dtt

async def main():
    ticket = dtt.Ticket.create("Book club")         # a new topic, with a name for people to see
    async with dtt.Node() as host, dtt.Node() as guest, host.join(ticket) as hers:
        text = str(hers.ticket(addresses=True))     # what you give to the guest
        async with guest.join(dtt.Ticket(text)) as his:
            await his.joined(timeout=60)
            print(his.ticket().name)                # prints: Book club

asyncio.run(main())
