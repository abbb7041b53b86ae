import asyncio
from datetime import datetime, timedelta, timezone
import dtt

async def main():
    ticket = dtt.Ticket.create()
    async with dtt.Node() as phone, dtt.Node() as door:
        async with phone.join(ticket) as sending, door.join(ticket) as receiving:
            await sending.joined()
            await sending.broadcast(b"open")
            async for event in receiving:
                if isinstance(event, dtt.Received) and event.author == phone.id:
                    age = datetime.now(timezone.utc) - event.sent_at
                    print("opens" if age < timedelta(minutes=1) else "too old")     # prints: opens
                    break

asyncio.run(main())
