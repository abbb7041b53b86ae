import asyncio
import dtt

async def answer(request):                          # request.author is proven, not claimed
    if request.content != b"time?":
        raise dtt.RefusedError("ask me for the time")
    return b"half past nine"

async def main():
    ticket = dtt.Ticket.create()
    async with dtt.Node() as node, dtt.Node() as other:
        async with other.join(ticket, on_request=answer), node.join(ticket) as topic:
            await topic.joined()
            response = await topic.request(other.id, b"time?", timeout=10)
            print(response.decode())                # prints: half past nine

asyncio.run(main())
